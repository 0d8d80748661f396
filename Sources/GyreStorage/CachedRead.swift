import GyreBase
import GyreCausality
public import NIOCore

/// The answer to a read from memory. Unlike a `StorageOutcome`, it is small enough to be returned in registers.
public enum CachedRead: Equatable, Sendable {
    case absent
    case digest(RecordDigest)
    case record(ByteBuffer, RecordDigest)

    /// The part of `record` that a read at `depth` returns.
    public init(_ record: ObjectRecord, depth: ReadDepth) {
        switch depth {
        case .digest: self = .digest(record.digest)
        case .record: self = .record(record.body, record.digest)
        case .tail(let mark): self = .record(record.tail(after: mark), record.digest)
        case .head, .headDigest:
            if let head = Siblings.head(ofRecordBeginningWith: record.body, recordBytes: record.body.readableBytes) {
                self.init(head: head, ofRecordWith: record.digest, depth: depth)
            } else {
                self = depth == .head ? .record(record.tail(after: .start), record.digest) : .digest(record.digest)
            }
        }
    }

    /// The answer to a read at the depth `head` or `headDigest`. The stored digest cannot verify a record without its
    /// value, so the answer has a hash of both. Replicas then differ if the head is damaged on one of them.
    public init(head: ByteBuffer, ofRecordWith stored: RecordDigest, depth: ReadDepth) {
        let digest = RecordDigest(rawValue: StableHash.xxh3(head, seed: stored.rawValue))
        self = depth == .head ? .record(head, digest) : .digest(digest)
    }

    /// Returns nil if the outcome is not that of a successful read.
    public init?(_ outcome: StorageOutcome) {
        switch outcome {
        case .absent: self = .absent
        case .digest(let digest): self = .digest(digest)
        case .record(let record, let digest): self = .record(record, digest)
        default: return nil
        }
    }

    /// The same answer as the disk would give it.
    public var outcome: StorageOutcome {
        switch self {
        case .absent: .absent
        case .digest(let digest): .digest(digest)
        case .record(let record, let digest): .record(record, digest)
        }
    }
}
