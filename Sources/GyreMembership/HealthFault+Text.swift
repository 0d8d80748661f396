/// The words that `gyre status`, the log and `/readyz` use for a degraded node.
extension HealthFault {
    /// A description of the fault, as a clause about the node.
    public var symptom: String {
        switch self {
        case .stalledDisk: "its disk has stalled and does not complete requests"
        case .slowDisk: "its disk is much slower than the disks of the other nodes"
        case .slowNetwork: "its network link or its disk reads are much slower than those of the other nodes"
        case .pauses: "its process is repeatedly paused"
        case .isolated: "it can reach too few nodes for a read quorum"
        case .recovering: "it is recovering from a fault that has just ended"
        }
    }

    /// Advice for the operator, as a sentence without the final period.
    public var advice: String {
        switch self {
        case .stalledDisk: "Check the disk and the kernel log, and stop the node if the disk does not recover"
        case .slowDisk: "Check the disk for errors, throttling and load from other programs"
        case .slowNetwork: "Check the latency and packet loss of its network, and then its disk"
        case .pauses: "Check its machine for CPU limits, swapping and overload"
        case .isolated: "Check its network, and start any nodes that have stopped"
        case .recovering: "It returns to normal after 10 seconds without the fault"
        }
    }

    /// Describes this fault of the node `name` in one sentence, without the final period.
    public func sentence(about name: String) -> String { "\(name) is degraded (\(self.rawValue)): \(self.symptom)" }
}
