import GyreBase
import GyreMessages
import GyreRing
import NIOCore

/// A table of records that is replicated to all nodes, together with any state derived from the records.
protocol GossipedRecords: Sendable {
    associatedtype Record: GossipedRecord

    /// The records, sorted by name.
    var records: [Record] { get }
    /// The records with their origins.
    var contents: RecordBatch<Record> { get }
    /// A hash that is equal on nodes that have the same records.
    var hash: UInt64 { get }
    /// The table's encoding on disk.
    var document: ByteBuffer { get }

    /// Merges a batch, and returns whether the table changed.
    @discardableResult
    mutating func merge(_ news: RecordBatch<Record>) -> Bool
}

/// Spreads a table to all nodes by gossip (docs/internals/strict-keys.md#bucket-properties). It decides what to store
/// and send, and the node performs those actions.
///
/// A change is not revealed to any peer or client before it is durable on this node. Otherwise, after a crash, this
/// node could assign the same version to a different change.
struct GossipedTable<Table: GossipedRecords> {
    typealias Message = GossipMessage<Table.Record>

    /// A client's change is refused while this many writes of the table are in flight.
    static var keepsInFlightMax: Int { 64 }

    /// The table in force: local changes that are durable, and all changes received from peers.
    var table: Table
    /// The table that the disk will store once all pending writes complete. It always includes `table`.
    var staged: Table
    /// The number of writes of the table that are in flight.
    var keepsInFlight = 0
    /// When the hash is next sent to a random peer.
    private var gossipAt = Instant.start
    /// For each ring owner, the hash of the table that it last reported having on disk.
    private var hashesKept: [NodeID: UInt64] = [:]
    private var series: OriginSeries

    /// Starts with the table that was read from the disk.
    init(_ table: Table, series: OriginSeries) {
        self.series = series
        self.table = table
        self.staged = table
    }

    /// Whether two of `owners`, or the only owner, have this node's whole table on disk. A single owner among several
    /// is not enough, because it may lose its disk before it has spread the table.
    func isKept(by owners: [NodeID]) -> Bool {
        guard self.keepsInFlight == 0 else { return false }
        let hash = self.table.hash
        return self.table.records.isEmpty
            || owners.count { self.hashesKept[$0] == hash } >= max(1, min(2, owners.count))
    }

    /// Handles a peer's gossip. `isOwner` is whether the peer owns partitions. If `hasNews` is true, the caller must
    /// store the staged table.
    mutating func take(_ message: Message, from node: NodeID, isOwner: Bool) -> (hasNews: Bool, answer: Message?) {
        switch message {
        case .digest(let hash):
            // A peer that sends a hash has that table on disk. Only owners count, because an owner either stays in the
            // cluster or passes the table on before it leaves.
            self.hashesKept[node] = isOwner ? hash : nil
            return (false, hash == self.table.hash ? nil : self.everything(wantsRest: true))
        case .records(let records, let wantsRest):
            return self.take(RecordBatch(permanent: records), wantsRest: wantsRest)
        case .recordsWithOrigins(let batch, let wantsRest): return self.take(batch, wantsRest: wantsRest)
        }
    }

    private mutating func take(_ batch: RecordBatch<Table.Record>, wantsRest: Bool) -> (hasNews: Bool, answer: Message?)
    {
        self.table.merge(batch)
        let hasNews = self.staged.merge(batch)
        if hasNews { self.keepsInFlight += 1 }
        guard wantsRest else { return (hasNews, nil) }
        // If the tables are equal, answer with the hash. During a disk write there is no answer, so the peer asks
        // again.
        return (hasNews, self.table.contents == batch ? self.greeting : self.everything(wantsRest: false))
    }

    /// Stages a client's change. The caller must store the staged table, and then merge the result into `table` and
    /// send it to the peers.
    mutating func stage(_ record: Table.Record) -> RecordBatch<Table.Record> {
        let change = self.staged.contents.change(to: record, series: &self.series)
        self.staged.merge(change)
        self.keepsInFlight += 1
        return change
    }

    /// A message with all records of the table.
    func everything(wantsRest: Bool) -> Message { Message(self.table.contents, wantsRest: wantsRest) }

    /// The message that lets a peer compare its table with this one, or nil if there is nothing to send.
    ///
    /// A node with an empty table sends nothing, because any node with records will send its own hash. The hash also
    /// promises that the table is on disk, so it is not sent while a write is in flight.
    var greeting: Message? {
        self.table.records.isEmpty || self.keepsInFlight > 0 ? nil : .digest(self.table.hash)
    }

    /// Whether it is time to send the hash to a random peer, which repairs lost messages.
    mutating func mustGossip(at now: Instant, every interval: TimeSpan) -> Bool {
        guard now >= self.gossipAt else { return false }
        self.gossipAt = now.advanced(by: interval)
        return !self.table.records.isEmpty
    }
}

extension Node {
    /// Returns the reason why `table` cannot take a record with a new name, or nil if it can. `subject` is the plural
    /// name of its records.
    func objectionToNewName<Record>(in table: RecordBatch<Record>, of subject: String) -> String? {
        guard table.assignsOrigins, table.forgotten.rangeCount >= RecordBatch<Record>.rangesMax else { return nil }
        return "the history of removed \(subject) is full; reuse a name, or restore a backup into a new cluster"
    }

    /// A random reachable peer.
    func randomPeer(_ random: inout SeededRandom) -> NodeID? {
        guard self.peers.reachable.count > 1 else { return nil }
        let peers = self.peers.reachable.filter { $0 != self.me }
        return peers[Int(random.below(UInt64(peers.count)))]
    }

    /// Whether `node` owns partitions, not counting those that it gains in an unfinished ring change.
    func isBaseOwner(_ node: NodeID) -> Bool { self.baseOwners.contains { $0.node == node } }
}
