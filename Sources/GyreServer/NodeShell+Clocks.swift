import GyreBase
import Logging

/// Clocks that are wrong.
extension NodeShell {
    /// Tells code outside the node's loop the cluster's time, so that it does not have to trust this machine's clock.
    func publishClusterTime() { self.board.clusterTime = self.clusterTime }

    /// A member's clock differs from the others' so far, or agrees with them again.
    func noteClock(of name: String, ahead milliseconds: Int64?) {
        guard let milliseconds else {
            return self.log.notice("clock agrees with the others' again", metadata: ["member": "\(name)"])
        }
        let seconds = Double(abs(milliseconds) / 100) / 10
        self.log.warning(
            "clock of a member is wrong: set it, for instance with chronyc makestep",
            metadata: ["member": "\(name)", "seconds_\(milliseconds > 0 ? "ahead" : "behind")": "\(seconds)"])
    }

    /// The node has begun or ceased to refuse requests that depend on the time.
    func noteClockDispute(_ isRefusing: Bool) {
        guard isRefusing else { return self.log.notice("requests that depend on the time are accepted again") }
        self.log.error(
            "clocks disagree without a majority, so requests that depend on the time are refused: set the clocks, or start the nodes that are down"
        )
    }
}
