import GyreBase
import GyreMerkle
import GyreStorage
import NIOCore

typealias CheckpointDocument = (document: StorageRequest.Document, body: ByteBuffer)

/// What `Checkpoints` needs from its node.
protocol CheckpointHost: NodeContext, ~Copyable {
    /// The size of the disk, once it is known.
    var diskBytes: UInt64? { get }
    /// Whether the trees are being corrected, so that a later checkpoint would be more complete.
    var areTreesUnsettled: Bool { get }
    /// Whether the stored trees include records that a salvage has lost.
    var hasUnrecordedLoss: Bool { get }

    /// The trees that are known to be right, and the documents that are derived from the same changes.
    func checkpointContents() -> (forest: MerkleForest, documents: [CheckpointDocument])
    /// The document `gaps`. `onGapsStored` is called once it is on disk.
    mutating func beginStoringGaps() -> ByteBuffer
    mutating func onGapsStored()
}

/// Decides when the Merkle trees are stored, and stores them in small steps
/// (docs/internals/repair.md#keeping-the-trees-accurate).
///
/// A restart replays the changes since the last checkpoint, so their size is limited regardless of the store's size.
final class Checkpoints<Host: CheckpointHost & ~Copyable> {
    private enum Step {
        case idle
        case beginning
        /// The trees from `partition` on remain to be stored.
        case adding(MerkleForest, [CheckpointDocument], partition: Int)
        case committing
        case trimming
    }

    /// The maximum size of the trees in one request.
    private static var pieceBytes: Int { 256 << 10 }
    /// On a small disk, the log takes at most this fraction of it.
    private static var diskShare: UInt64 { 128 }
    /// An idle node takes a checkpoint once the log has this size.
    private static var idleBytes: Int { 1 << 20 }
    /// How long a node must be idle for that, and the shortest interval between checkpoints that only save scans.
    private static var spacing: TimeSpan { .seconds(10) }

    private var step = Step.idle
    /// The approximate size of the changes since the last checkpoint.
    private var logBytes = 0
    /// The value of `logBytes` at the last tick, and when it last changed.
    private var seenBytes = 0
    private var changedAt = Instant.start
    /// Whether a scan has found something that a restart would have to find again.
    private var hasScanned = false
    private var scanAllowedAt = Instant.start
    private var isRequested = false

    var isRunning: Bool { if case .idle = self.step { false } else { true } }

    /// Accounts for the change or removal of an object.
    @inline(__always)
    func noteChange(of name: ObjectName) {
        self.logBytes &+= TreeChange.overheadBytes + name.bucket.readableBytes + name.key.readableBytes
    }

    func noteScan() { self.hasScanned = true }

    /// Makes a checkpoint due regardless of the log's size.
    func request() { self.isRequested = true }

    /// Begins a checkpoint if one is due. Called on every tick.
    func onTick(_ host: inout Host) {
        let now = host.now.instant
        if self.logBytes != self.seenBytes {
            self.seenBytes = self.logBytes
            self.changedAt = now
        }
        guard !self.isRunning, !host.draining else { return }
        let bytesMax = min(host.options.trees.logBytesMax, Int(clamping: (host.diskBytes ?? .max) / Self.diskShare))
        let isIdle = self.logBytes >= Self.idleBytes && now.since(self.changedAt) >= Self.spacing
        let isWanted =
            self.isRequested || host.hasUnrecordedLoss || self.logBytes >= bytesMax || isIdle
            || self.hasScanned && now >= self.scanAllowedAt
        guard isWanted else { return }
        let isOverdue = self.logBytes >= 2 * bytesMax && !host.hasUnrecordedLoss
        if !host.areTreesUnsettled || isOverdue { self.begin(&host) }
    }

    /// Takes a last checkpoint before a clean shutdown, unless it would save the next start no work.
    func finish(_ host: inout Host) {
        guard !self.isRunning, self.hasScanned || self.isRequested || self.logBytes > 0, !host.areTreesUnsettled else {
            return
        }
        self.begin(&host)
    }

    private func begin(_ host: inout Host) {
        self.send(.begin, as: .beginning, &host)
    }

    private func send(_ request: CheckpointRequest, as step: Step, _ host: inout Host) {
        self.step = step
        let tag = host.diskTag(.checkpoint)
        host.store(.checkpoint(tag, request))
    }

    func onDiskReply(_ outcome: StorageOutcome, _ host: inout Host) {
        switch self.step {
        case .idle: break
        case .beginning:
            // The disk answers in the order in which it writes, so the trees now reflect exactly the earlier writes.
            let (forest, documents) = host.checkpointContents()
            self.logBytes = 0
            self.hasScanned = false
            self.isRequested = false
            self.scanAllowedAt = host.now.instant.advanced(by: Self.spacing)
            self.add(forest, documents, from: 0, &host)
        case .adding(let forest, let documents, let partition): self.add(forest, documents, from: partition, &host)
        case .committing:
            host.onGapsStored()
            self.trim(after: outcome, &host)
        case .trimming: self.trim(after: outcome, &host)
        }
    }

    private func add(_ forest: MerkleForest, _ documents: [CheckpointDocument], from first: Int, _ host: inout Host) {
        var trees: [ByteBuffer] = []
        var bytes = 0
        var partition = first
        while partition < forest.shape.partitionCount, bytes < Self.pieceBytes {
            if let tree = forest.checkpoint(of: partition) {
                trees.append(tree)
                bytes += tree.readableBytes
            }
            partition += 1
        }
        guard trees.isEmpty else {
            return self.send(.add(trees), as: .adding(forest, documents, partition: partition), &host)
        }
        let gaps = host.beginStoringGaps()
        self.send(.commit(documents + [(.gaps, gaps)]), as: .committing, &host)
    }

    private func trim(after outcome: StorageOutcome, _ host: inout Host) {
        guard case .trimmed(isComplete: false) = outcome, !host.draining else {
            self.step = .idle
            return
        }
        self.send(.trim, as: .trimming, &host)
    }
}
