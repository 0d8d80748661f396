public import GyreBase
public import NIOCore

/// A step in storing a checkpoint of the Merkle trees. The previous checkpoint stays valid until `commit`.
public enum CheckpointRequest: Sendable {
    /// Begins a checkpoint. It must reflect exactly the writes that were answered before this request. Reply: `kept`.
    case begin
    /// Adds encoded trees. Reply: `kept`.
    case add([ByteBuffer])
    /// Replaces the previous checkpoint and stores the documents, atomically. Reply: `trimmed`.
    case commit([(document: StorageRequest.Document, body: ByteBuffer)])
    /// Removes further log entries that precede the checkpoint. Reply: `trimmed`.
    case trim
}

/// The Merkle trees as the disk has them.
public struct RecoveredTrees: Sendable {
    /// The checkpoint of each partition that has one.
    public var checkpoints: [ByteBuffer] = []
    /// Whether the store was empty when the log began, so that no checkpoints are needed.
    public var beginsEmpty = false
    /// The log entries to replay (`TreeChange.all(in:)`).
    public var entries: [ByteBuffer] = []
    /// Whether changes are being logged. If not, the log begins with the next checkpoint.
    public var isLogged = false

    public init() {}
}

/// The checkpoint of the Merkle trees and the log of the changes since, shared by all storage engines
/// (docs/internals/repair.md#keeping-the-trees-accurate).
///
/// Each commit that changes an object also writes one entry, so the checkpoint and the entries always describe the
/// store exactly.
public struct TreeLog: Sendable {
    /// A write to the store. A nil value removes the record.
    public typealias Write = (key: ByteBuffer, value: ByteBuffer?)
    public typealias Records = [(key: ByteBuffer, value: ByteBuffer)]

    /// The location of the checkpoint and of its entries.
    ///
    /// It is stored as the only tree of a checkpoint. Early releases stored the trees themselves in this place. Such
    /// a checkpoint is discarded, and scans build the trees again.
    private struct Header {
        static let version: UInt8 = 2

        /// The first entry that has not been removed.
        var start: UInt64 = 0
        /// The first entry that the checkpoint does not include.
        var position: UInt64 = 0
        /// The numbers of the trees. Checkpoints alternate between two ranges.
        var firstTree: UInt32 = 1
        var treeCount: UInt32 = 0
        var beginsEmpty = false

        var trees: Range<UInt32> { self.firstTree..<self.firstTree + self.treeCount }
    }

    /// The maximum number of entries that one request removes.
    private static let trimMax: UInt64 = 1_024
    private static let otherFirstTree: UInt32 = 1 << 31
    private static let treesMax: UInt32 = 65_536

    /// Distinguishes the entries of this log from those that an invalidated log has left behind.
    private let epoch: UInt64
    private var header: Header?
    private var pending: Header?
    /// The number of the next entry.
    private var end: UInt64 = 0
    private var entry = ByteBuffer()
    private var writes: [Write] = []

    /// Creates a log that begins with the next checkpoint, or at once if the store has no objects.
    public init(epoch: UInt64, isStoreEmpty: Bool) {
        self.epoch = epoch
        guard isStoreEmpty else { return }
        self.header = Header(beginsEmpty: true)
        self.writeHeader(withMarker: true)
    }

    // MARK: - Recovery

    /// Resumes the stored log. Returns nil if there is none, or if an entry is missing.
    ///
    /// `value` looks up a key. `records` returns the records from `start` on whose keys begin with `prefix`.
    public init?(
        recovering trees: inout RecoveredTrees, value: (ByteBuffer) -> ByteBuffer?,
        records: (_ prefix: ByteBuffer, _ start: ByteBuffer) -> Records
    ) {
        guard let marker = value(NodeRecord.checkpoint.key), let body = try? NodeRecord.checkpoint.body(marker),
            body.peekInteger(as: UInt32.self) == 1,
            let (epoch, header) = value(StorageKey.checkpoint(0)).flatMap(Self.decoded)
        else { return nil }
        self.epoch = epoch
        self.header = header
        self.end = header.position
        var entries: [ByteBuffer] = []
        var isComplete = true
        for record in records(self.prefix, self.key(header.position)) {
            if record.key != self.key(self.end) { isComplete = false }
            entries.append(record.value)
            self.end += 1
        }
        guard isComplete else { return nil }
        trees.checkpoints = header.trees.compactMap { value(StorageKey.checkpoint($0)) }
        trees.beginsEmpty = header.beginsEmpty
        trees.entries = entries
        trees.isLogged = true
    }

    /// Whether changes are being logged.
    public var isOn: Bool { self.header != nil || self.pending != nil }

    /// The key of the next entry. If damage hides whether it exists, the end of the log may be missing.
    public var nextKey: ByteBuffer { self.key(self.end) }

    // MARK: - Changes

    /// Logs the change that `request` made to an object in the current commit, if any.
    public mutating func follow(_ request: StorageRequest, _ outcome: StorageOutcome) {
        switch outcome {
        case .updated(_, _, _, let change?), .merged(_, _, let change?):
            switch request {
            case .update(_, let name, _), .merge(_, let name, _, _, _, _), .heal(_, let name, _),
                .collect(_, let name, _, _, _):
                guard self.isOn else { return }
                var writer = ByteWriter(taking: &self.entry)
                TreeChange.encode(change, of: name, into: &writer)
                self.entry = writer.finish()
            default: break
            }
        default: break
        }
    }

    /// Logs the removal of the record `stored`.
    public mutating func noteRemoval(of name: ObjectName, _ stored: StoredRecord) {
        guard self.isOn else { return }
        var writer = ByteWriter(taking: &self.entry)
        TreeChange.encode(removalOf: stored, name: name, into: &writer)
        self.entry = writer.finish()
    }

    /// Passes `body` the writes that belong to the current commit.
    public mutating func takeWrites(_ body: (_ key: ByteBuffer, _ value: ByteBuffer?) -> Void) {
        if !self.writes.isEmpty {
            for (key, value) in self.writes { body(key, value) }
            self.writes = []
        }
        guard self.entry.readableBytes > 0 else { return }
        body(self.nextKey, self.entry)
        self.end += 1
        self.entry.clear()
    }

    // MARK: - Checkpoints

    /// Performs a request, except that the caller stores the documents of a `commit`.
    public mutating func perform(_ request: CheckpointRequest) -> StorageOutcome {
        switch request {
        case .begin:
            if self.entry.readableBytes > 0 {
                self.writes.append((self.nextKey, self.entry))
                self.end += 1
                self.entry = ByteBuffer()
            }
            let firstTree = self.header?.firstTree == 1 ? Self.otherFirstTree : 1
            self.pending = Header(position: self.end, firstTree: firstTree)
            return .kept
        case .add(let trees):
            guard var pending = self.pending else { preconditionFailure("trees are added to no checkpoint") }
            for tree in trees {
                self.writes.append((StorageKey.checkpoint(pending.trees.upperBound), tree))
                pending.treeCount += 1
            }
            self.pending = pending
            return .kept
        case .commit:
            guard var next = self.pending.take() else { preconditionFailure("no checkpoint has begun") }
            for number in self.header?.trees ?? 0..<0 { self.writes.append((StorageKey.checkpoint(number), nil)) }
            let isFirst = self.header == nil
            next.start = self.header?.start ?? 0
            self.header = next
            return self.trim(withMarker: isFirst)
        case .trim: return self.trim(withMarker: false)
        }
    }

    private mutating func trim(withMarker: Bool) -> StorageOutcome {
        guard var header = self.header else { return .trimmed(isComplete: true) }
        let end = min(header.position, header.start + Self.trimMax)
        for number in header.start..<end { self.writes.append((self.key(number), nil)) }
        header.start = end
        self.header = header
        self.writeHeader(withMarker: withMarker)
        return .trimmed(isComplete: end == header.position)
    }

    // MARK: - Encoding

    private var prefix: ByteBuffer {
        var writer = ByteWriter()
        writer.writeInteger(StorageTable.treeLog.rawValue)
        writer.writeInteger(self.epoch)
        return writer.finish()
    }

    private func key(_ number: UInt64) -> ByteBuffer {
        var writer = ByteWriter()
        writer.writeInteger(StorageTable.treeLog.rawValue)
        writer.writeInteger(self.epoch)
        writer.writeInteger(number)
        return writer.finish()
    }

    private mutating func writeHeader(withMarker: Bool) {
        guard let header = self.header else { return }
        var writer = ByteWriter()
        writer.writeInteger(Header.version)
        for number in [self.epoch, header.start, header.position] { writer.writeInteger(number) }
        writer.writeInteger(header.firstTree)
        writer.writeInteger(header.treeCount)
        writer.writeInteger(UInt8(header.beginsEmpty ? 1 : 0))
        self.writes.append((StorageKey.checkpoint(0), writer.finish()))
        guard withMarker else { return }
        self.writes.append((NodeRecord.checkpoint.key, NodeRecord.checkpoint.value(ByteBuffer(integer: UInt32(1)))))
    }

    private static func decoded(_ value: ByteBuffer) -> (epoch: UInt64, header: Header)? {
        var bytes = value
        guard bytes.readInteger(as: UInt8.self) == Header.version,
            let (epoch, start, position) = bytes.readMultipleIntegers(as: (UInt64, UInt64, UInt64).self),
            let (firstTree, treeCount, isEmpty) = bytes.readMultipleIntegers(as: (UInt32, UInt32, UInt8).self),
            start <= position, position < 1 << 62, firstTree <= Self.otherFirstTree, treeCount <= Self.treesMax
        else { return nil }
        let header = Header(
            start: start, position: position, firstTree: firstTree, treeCount: treeCount, beginsEmpty: isEmpty != 0)
        return (epoch, header)
    }
}
