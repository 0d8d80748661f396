import GyreMessages

/// A notice that `gyre backup` sends to each node to report on a run, or to acquire the lease of its destination.
package struct BackupNotice: Question, Hashable {
    /// The event that a notice reports. The raw values are sent on the wire.
    package enum Event: String, Codable, Sendable {
        /// The run asks for the lease, and has not started.
        case reserve
        /// The run gives the lease back without having started.
        case withdraw
        /// The run has started or is still running.
        case running
        /// A consistent backup is complete.
        case succeeded
        /// The run has ended with an error.
        case failed
        /// The destination is no longer monitored.
        case forget
    }

    /// Why a run has failed although it stored a backup. The raw values are stored and shown.
    package enum Defect: String, Codable, Sendable {
        case inconsistent
        /// Outdated backups could not be removed.
        case cleanup
    }

    /// Sent once the node has the notice on its disk.
    package struct Answer: Codable, Hashable, Sendable {
        /// If the lease was refused: the time until the lease of the run that holds it expires, unless it is renewed.
        package var busyMilliseconds: UInt64?
        /// Whether the node has refused to set the maximum age, because too many destinations already have a maximum
        /// age.
        package var isLimitRefused = false

        /// An answer that refuses nothing.
        package init() {}
    }

    package static let topic: UInt8 = 28
    package var use: RequestUse { RequestUse("backup", needs: .everywhere(.read)) }

    /// A lease expires, and a run counts as interrupted, this long after the run's last notice.
    package static let leaseMilliseconds: UInt64 = 15_000
    /// The longest `destination`, in bytes.
    package static let destinationBytesMax = 512
    /// The longest `endpoint`, in bytes.
    package static let endpointBytesMax = 200
    /// The longest `reason`, in bytes.
    package static let reasonBytesMax = 1_024

    package var event: Event
    /// The directory or S3 location, as `name(of:)` returns it.
    package var destination: String
    /// The URL of the S3 service. Each endpoint has its own record. The lease ignores it, because one store can have
    /// several URLs.
    package var endpoint: String?
    /// For a `failed` event, what is wrong with a run that has stored a backup.
    package var defect: Defect?
    /// A random number that identifies the run.
    package var run: UInt64
    /// Whether a `running` event also renews the lease.
    package var renewsLease = false
    /// Sets the maximum age of the destination. Nil leaves it unchanged.
    package var maxAgeMilliseconds: UInt64?
    /// The serial that the run is about to write into its receipt. Nodes of the previous release never receive it.
    package var serial: BackupSerial?
    /// For a `failed` event, the duration of the run.
    package var elapsedMilliseconds: UInt64?
    /// For a `failed` event, the error message that the node logs.
    package var reason: String?

    /// A notice without its optional parts.
    package init(_ event: Event, destination: String, run: UInt64) {
        self.event = event
        self.destination = destination
        self.run = run
    }

    /// Why a node refuses the notice; nil if it is valid.
    package var refusal: String? {
        if !Self.isName(self.destination) {
            return "the destination must be 1 to \(Self.destinationBytesMax) bytes of printable text"
        }
        if let endpoint = self.endpoint, endpoint != Self.printable(endpoint, bytesMax: Self.endpointBytesMax) {
            return "the endpoint must be at most \(Self.endpointBytesMax) bytes of printable text"
        }
        if self.maxAgeMilliseconds == 0 { return "the maximum age must be positive" }
        if let reason = self.reason, reason != Self.printable(reason, bytesMax: Self.reasonBytesMax) {
            return "the reason must be at most \(Self.reasonBytesMax) bytes of printable text"
        }
        return nil
    }

    /// The name under which a destination is recorded. It appears in metrics, so credentials in a URL are removed.
    package static func name(of destination: String) -> String {
        var name = destination
        if name.hasPrefix("s3://"), let at = name.lastIndex(of: "@") {
            let bucket = name.dropFirst("s3://".count).prefix { $0 != "/" }
            if bucket.contains(":") || bucket.contains("@") { name = "s3://" + name[at...].dropFirst() }
        }
        return Self.printable(name, bytesMax: Self.destinationBytesMax)
    }

    /// The `BackupRecord.destination` of the record that this notice changes.
    var recordName: String {
        guard let endpoint = self.endpoint else { return self.destination }
        return Self.printable(
            self.destination + BackupRecord.endpointSeparator + endpoint, bytesMax: Self.destinationBytesMax)
    }

    static func isName(_ text: String) -> Bool {
        !text.isEmpty && text == Self.printable(text, bytesMax: Self.destinationBytesMax)
    }

    /// Replaces control characters with question marks, and omits the middle of a text that is too long.
    package static func printable(_ text: String, bytesMax: Int) -> String {
        var result = ""
        for scalar in text.unicodeScalars {
            switch scalar.properties.generalCategory {
            case .control, .format, .lineSeparator, .paragraphSeparator: result += "?"
            default: result.unicodeScalars.append(scalar)
            }
        }
        guard result.utf8.count > bytesMax else { return result }
        // Leave a margin: cutting through a character can produce three replacement characters of three bytes each.
        let half = bytesMax / 2 - 12
        let head = String(decoding: result.utf8.prefix(half), as: UTF8.self)
        let tail = String(decoding: result.utf8.suffix(half), as: UTF8.self)
        return head + "..." + tail
    }
}
