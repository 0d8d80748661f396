import GyreBase
import GyreNode
import Logging
import NIOCore

extension SlowRequest {
    /// The log fields of a slow request. docs/operating/operations.md explains the main ones. The key is identified
    /// only by its token.
    var metadata: Logger.Metadata {
        func milliseconds(_ span: TimeSpan) -> Logger.MetadataValue { "\(Double(span.nanoseconds / 1_000) / 1_000)" }
        var metadata: Logger.Metadata = [
            "operation": "\(self.operation.rawValue)", "bucket": "\(Self.printable(self.bucket))",
            "token": "\(self.token)",
            "outcome": "\(self.isDone ? "done" : "failed")", "needed": "\(self.needed)", "got": "\(self.got)",
            "owners": "\(self.asked.map(\.description).joined(separator: ","))", "total_ms": milliseconds(self.total),
        ]
        if let owner = self.handedTo {
            metadata["handed_to"] = "\(owner)"
        } else if let localDisk = self.localDisk {
            metadata["own_disk_ms"] = milliseconds(localDisk)
            // A put is sent to the replicas after the local write, whereas a get queries all replicas concurrently.
            let others =
                self.operation == .get
                ? self.total : TimeSpan(nanoseconds: self.total.nanoseconds - localDisk.nanoseconds)
            metadata["replicas_ms"] = milliseconds(others)
        } else {
            metadata["own_disk_ms"] = "waiting"
        }
        if self.wasHedged { metadata["hedged"] = "true" }
        return metadata
    }

    /// The bucket name as one word of at most 64 characters. Bytes other than printable ASCII become question marks.
    private static func printable(_ bytes: ByteBuffer) -> String {
        let shown = bytes.readableBytesView.prefix(64).map { (0x21...0x7E).contains($0) ? $0 : UInt8(ascii: "?") }
        return String(decoding: shown, as: UTF8.self)
    }
}
