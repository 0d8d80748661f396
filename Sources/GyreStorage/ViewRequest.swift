public import GyreBase
public import NIOCore

/// A request to a read-only view of the store, from which a backup is copied (docs/internals/backups.md).
///
/// A view contains every write that was answered before it was opened, and never changes. It does not survive a
/// restart.
public enum ViewRequest: Sendable {
    /// Opens the view. Reply: `open`, or `closed` if the store cannot be read.
    case open
    /// Closes the view if it is open. Reply: `closed`.
    case close
    /// Lists objects or hints in storage order. Reply: `page`.
    case list(ViewRange)
    /// Reads these objects in order until their records total `bytesMax` bytes. Reply: `page`, with an empty record for
    /// an object that is absent or corrupt.
    case read([ObjectName], bytesMax: Int)
    /// Finds the partitions that have objects. Reply: `partitions`.
    case storedPartitions(partitionCount: Int)
    /// Finds the next node for which hints are stored, and the partitions of these hints. Reply: `partitions`.
    case hintedPartitions(after: NodeID?, partitionCount: Int)
    /// Lists the records of transactions by key. Reply: `transactions`, or `closed` if they cannot be read.
    case transactions(after: ByteBuffer?, countMax: Int, bytesMax: Int)
}

/// The objects or hints that a listing of a view asks for.
public struct ViewRange: Sendable {
    /// The node whose hints are listed; nil for objects.
    public var target: NodeID?
    /// The lowest token.
    public var first: Token
    /// The highest token.
    public var last: Token
    /// Only names that come later in storage order are listed.
    public var after: ObjectName?
    /// Whether the entries have their records, and not only their digests.
    public var wantsRecords = false
    /// The maximum number of entries.
    public var countMax = 256
    /// The page ends after this many bytes of names and records.
    public var bytesMax = 1 << 20

    /// The digests of the objects from `first` to `last`.
    public init(first: Token, last: Token, after: ObjectName? = nil) {
        self.first = first
        self.last = last
        self.after = after
    }

    /// Whether the range includes `name`.
    public func contains(_ name: ObjectName) -> Bool {
        name.token >= self.first && name.token <= self.last && self.after.map { $0 < name } ?? true
    }
}

/// Objects or hints of a view.
public struct ViewPage: Sendable {
    /// The objects or hints. In a listing, every entry has a digest, because corrupt records are left out.
    public private(set) var entries: [ListedObject] = []
    /// The total size of the entries' names and records.
    public private(set) var bytes = 0
    /// Whether this is the last page.
    public var isComplete = true
    /// The names whose records are corrupt.
    public private(set) var corruptNames: [ObjectName] = []
    /// Whether a part of the store cannot be read. Records may then be missing, or be older than they should be.
    public var hasLostBlocks = false
    /// The bytes of all records that were read, even if only their digests were wanted.
    private var scannedBytes = 0

    /// A listing of digests reads at most this multiple of the page's `bytesMax` from disk.
    private static let scanFactor = 16

    /// An empty page.
    public init() {}

    /// Whether a record may be missing because it could not be read.
    public var isDamaged: Bool { self.hasLostBlocks || !self.corruptNames.isEmpty }

    /// Whether another entry may be added. The first one always may.
    public func hasRoom(countMax: Int, bytesMax: Int) -> Bool {
        if self.entries.isEmpty { return true }
        return self.entries.count < countMax && self.bytes < bytesMax && self.scannedBytes / Self.scanFactor < bytesMax
    }

    /// Adds a record that a listing has found.
    public mutating func addListed(_ name: ObjectName, _ stored: StoredRecord, wantsRecord: Bool) {
        switch stored {
        case .absent: break
        case .corrupt: self.corruptNames.append(name)
        case .present(let record):
            self.scannedBytes += record.body.readableBytes
            self.add(ListedObject(name: name, digest: record.digest, record: wantsRecord ? record.body : ByteBuffer()))
        }
    }

    /// Adds the result of a lookup.
    public mutating func addRead(_ name: ObjectName, _ stored: StoredRecord) {
        self.addListed(name, stored, wantsRecord: true)
        if case .present = stored { return }
        self.add(ListedObject(name: name, digest: nil))
    }

    private mutating func add(_ entry: ListedObject) {
        self.bytes += entry.bytes
        self.entries.append(entry)
    }
}

/// The partitions in which a view has objects, or hints for one node.
public struct ViewPartitions: Sendable {
    /// The node that the hints are for; nil for objects, and if there are no further hints.
    public var target: NodeID?
    /// The partition indexes, in ascending order.
    public private(set) var indexes: [UInt32] = []
    /// Whether a partition may be missing because a part of the store could not be read.
    public var hasLostBlocks = false
    private let shift: UInt64

    /// Creates an empty set. `partitionCount` must be a power of two.
    public init(partitionCount: Int) {
        precondition(partitionCount > 1 && partitionCount.nonzeroBitCount == 1, "\(partitionCount) partitions")
        self.shift = UInt64(64 - partitionCount.trailingZeroBitCount)
    }

    /// Adds the partition of `token`; tokens must ascend. Returns the first token of the next partition, if there is one.
    @discardableResult
    public mutating func add(_ token: Token) -> Token? {
        let index = token.rawValue >> self.shift
        if self.indexes.last != UInt32(index) { self.indexes.append(UInt32(index)) }
        let next = (index + 1) << self.shift
        return next == 0 ? nil : Token(rawValue: next)
    }
}

/// The reply to a `ViewRequest`.
public enum ViewOutcome: Sendable {
    /// The view is open.
    case open
    /// The view does not exist, or cannot be read.
    case closed
    /// Objects or hints.
    case page(ViewPage)
    /// The partitions that contain objects or hints.
    case partitions(ViewPartitions)
    /// Records of transactions, and whether no further ones follow.
    case transactions([(key: ByteBuffer, value: ByteBuffer)], isComplete: Bool)

    /// Whether a part of the store could not be read.
    public var hasLostBlocks: Bool {
        switch self {
        case .open, .closed, .transactions: false
        case .page(let page): page.hasLostBlocks
        case .partitions(let partitions): partitions.hasLostBlocks
        }
    }

    /// The total size of the records in this reply.
    public var bytes: Int {
        switch self {
        case .open, .closed, .partitions: 0
        case .page(let page): page.bytes
        case .transactions(let records, _): records.reduce(0) { $0 + $1.value.readableBytes }
        }
    }
}
