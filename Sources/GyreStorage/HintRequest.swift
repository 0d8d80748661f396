public import GyreBase
public import NIOCore

/// A request about hints, which are records stored for another node until that node has them on disk (Dynamo §4.6).
///
/// A hint has the same format as an object's record. Hints are in a separate table, ordered by target and token. There
/// is one hint per target and object, and later records are merged into it. A hint is durable before it is
/// acknowledged.
public enum HintRequest: Sendable {
    /// Merges an encoded record into the hint for `target`. If it is the first hint for `target`, `at` becomes
    /// `HintBacklog.since`. Replies: `merged`, `refused`.
    case keep(target: NodeID, ObjectName, record: ByteBuffer, at: WallTime)
    /// Like `StorageRequest.update`, applied to the hint when a fallback node coordinates. Replies: `updated`,
    /// `refused`.
    case update(target: NodeID, ObjectName, Update, at: WallTime)
    /// Looks a hint up. Replies: `record`, `digest`, `absent`, `refused(.corrupt)`.
    case read(target: NodeID, ObjectName, ReadDepth)
    /// Lists whole hints for `target` in storage order, after the object `after`. The page has at most `countMax`
    /// hints. It is limited to `bytesMax` bytes, but the first hint always fits. Replies: `listed`, or
    /// `refused(.corrupt)` if the scan meets a damaged block.
    case list(target: NodeID, after: ObjectName?, countMax: Int, bytesMax: Int)
    /// Removes a hint if it still has `digest`. A changed hint is kept, because it contains undelivered writes. A nil
    /// digest removes a corrupt hint. Reply: `dropped`.
    case drop(target: NodeID, ObjectName, digest: RecordDigest?)

    /// Whether the request is read-only.
    public var isRead: Bool {
        switch self {
        case .read, .list: true
        case .keep, .update, .drop: false
        }
    }

    /// The node that the hint is for.
    public var target: NodeID {
        switch self {
        case .keep(let target, _, _, _), .update(let target, _, _, _), .read(let target, _, _),
            .list(let target, _, _, _),
            .drop(let target, _, _):
            target
        }
    }
}

/// The location of a record: either the objects table, or the hints for one node.
public struct RecordPlace: Hashable, Sendable {
    /// The node that the hint is for; nil for an object.
    public let target: NodeID?
    public let name: ObjectName

    /// The location of an object.
    public init(_ name: ObjectName) {
        self.target = nil
        self.name = name
    }

    /// The location of a hint.
    public init(_ name: ObjectName, hintFor target: NodeID) {
        self.target = target
        self.name = name
    }

    /// Appends the storage key.
    public func writeKey(into buffer: inout ByteWriter) {
        if let target = self.target {
            StorageKey.writeHint(for: target, self.name, into: &buffer)
        } else {
            StorageKey.write(self.name, into: &buffer)
        }
    }

    /// Replaces the contents of `buffer` with the storage key, reusing its memory.
    public func setKey(_ buffer: inout ByteBuffer) {
        buffer.clear()
        var writer = ByteWriter(taking: &buffer)
        self.writeKey(into: &writer)
        buffer = writer.finish()
    }

    /// The length of the storage key.
    public var bytes: Int {
        StorageKey.headBytes + (self.target == nil ? 0 : StorageKey.targetBytes) + self.name.bucket.readableBytes
            + self.name.key.readableBytes
    }

    /// The size of the storage key and value of `stored`. Zero if the record is absent or corrupt.
    public func bytes(_ stored: StoredRecord) -> Int {
        guard case .present(let record) = stored else { return 0 }
        return self.bytes + RecordFormat.headBytes + record.body.readableBytes
    }
}

/// The totals of the hints stored for one node.
public struct HintBacklog: Hashable, Sendable {
    /// The maximum number of nodes for which a store keeps hints.
    public static let targetsMax = 1_024

    /// The node that the hints are for.
    public let target: NodeID
    /// The number of hints.
    public var count: UInt64
    /// The total size of the hints' keys and values.
    public var bytes: UInt64
    /// When the backlog began. No hint in it is older.
    public var since: WallTime

    public init(target: NodeID, count: UInt64 = 0, bytes: UInt64 = 0, since: WallTime = WallTime(milliseconds: 0)) {
        self.target = target
        self.count = count
        self.bytes = bytes
        self.since = since
    }
}

/// The hint backlogs of all targets. They are written atomically with the hints, so they are exact after a crash.
public struct HintTotals: Hashable, Sendable {
    /// The non-empty backlogs, sorted by target.
    public private(set) var backlogs: [HintBacklog] = []

    public init() {}

    /// The total size of all hints in bytes.
    public var bytes: UInt64 { self.backlogs.reduce(0) { $0 &+ $1.bytes } }

    /// The backlog of `target`, which may be empty.
    public subscript(_ target: NodeID) -> HintBacklog {
        self.backlogs.first { $0.target == target } ?? HintBacklog(target: target)
    }

    /// Records that a hint's size changed from `old` to `new` bytes. Nil means that the hint does not exist.
    public mutating func replace(_ target: NodeID, old: Int?, new: Int?, at wall: WallTime) {
        var backlog = self[target]
        if backlog.count == 0 { backlog.since = wall }
        if let old {
            backlog.count &-= 1
            backlog.bytes &-= UInt64(old)
        }
        if let new {
            backlog.count &+= 1
            backlog.bytes &+= UInt64(new)
        }
        self.backlogs.removeAll { $0.target == target }
        guard backlog.count > 0 else { return }
        let index = self.backlogs.firstIndex { $0.target > target } ?? self.backlogs.count
        self.backlogs.insert(backlog, at: index)
    }

    /// The encoding: the number of backlogs (4 bytes), then `target`, `count`, `bytes` and `since` of each (8 bytes
    /// each, big-endian).
    public var body: ByteBuffer {
        var buffer = ByteWriter()
        buffer.writeInteger(UInt32(self.backlogs.count))
        for backlog in self.backlogs {
            for word in [backlog.target.rawValue, backlog.count, backlog.bytes, backlog.since.milliseconds] {
                buffer.writeInteger(word)
            }
        }
        return buffer.finish()
    }

    /// Reads what `body` wrote.
    public init(decoding body: ByteBuffer) throws(DecodeError) {
        var rest = ByteReader(body)
        let count = try rest.readFixed(as: UInt32.self)
        guard rest.readableBytes == Int(count) * 32 else { throw .truncated }
        for _ in 0..<count {
            var backlog = HintBacklog(target: NodeID(rawValue: try rest.readFixed(as: UInt64.self)))
            backlog.count = try rest.readFixed(as: UInt64.self)
            backlog.bytes = try rest.readFixed(as: UInt64.self)
            backlog.since = WallTime(milliseconds: try rest.readFixed(as: UInt64.self))
            guard backlog.count > 0, self.backlogs.last.map({ $0.target < backlog.target }) ?? true else {
                throw .invalid(field: "hint totals")
            }
            self.backlogs.append(backlog)
        }
    }
}
