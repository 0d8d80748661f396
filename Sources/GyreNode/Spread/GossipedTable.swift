import GyreBase
import GyreMessages
import GyreRing
import NIOCore

/// A table that all nodes keep, with whatever else its kind makes of the records.
protocol GossipedRecords: Sendable {
    associatedtype Record: GossipedRecord

    /// The records, sorted by name.
    var records: [Record] { get }
    /// Equal on nodes that agree.
    var hash: UInt64 { get }
    /// The bytes that keep the table.
    var document: ByteBuffer { get }

    /// Takes records in, sorted by name; true when something is news.
    @discardableResult
    mutating func merge(sorted news: [Record]) -> Bool
}

/// How a table that all nodes keep gets from one to all (docs/internals/strict-keys.md#bucket-properties). Says what is
/// to be written and told; the node does it.
///
/// A change is told to nobody, its client included, before it is durable here: otherwise a crash could make this node give the same version
/// to another change.
struct GossipedTable<Table: GossipedRecords> {
    typealias Message = GossipMessage<Table.Record>

    /// With this many tables on their way to the disk, a client's change is refused.
    static var keepsInFlightMax: Int { 64 }

    /// What is in force: changes that are durable here, and all that peers told.
    var table: Table
    /// What the disk will hold when it has done all it was asked; never less than `table`.
    var staged: Table
    /// Tables on their way to the disk.
    var keepsInFlight = 0
    /// When the next peer is told the hash.
    private var gossipAt = Instant.start
    /// The hashes of the tables that owners of ranges were last heard to have on their disks.
    private var hashesKept: [NodeID: UInt64] = [:]

    /// What the disk remembers.
    init(_ table: Table) {
        self.table = table
        self.staged = table
    }

    /// Whether two of the owners, or the only one, have on their disks all that this node knows: one alone may lose its disk before it has
    /// told the others.
    func isKept(by owners: [NodeID]) -> Bool {
        guard self.keepsInFlight == 0 else { return false }
        let hash = self.table.hash
        return self.table.records.isEmpty
            || owners.count { self.hashesKept[$0] == hash } >= max(1, min(2, owners.count))
    }

    /// A peer says something, one that owns ranges or not. With `hasNews` the staged table goes to the disk.
    mutating func take(_ message: Message, from node: NodeID, isOwner: Bool) -> (hasNews: Bool, answer: Message?) {
        switch message {
        case .digest(let hash):
            // Who says a hash has the table on its disk; an owner is there to stay, or else will do as this node does.
            self.hashesKept[node] = isOwner ? hash : nil
            return (false, hash == self.table.hash ? nil : self.everything(wantsRest: true))
        case .records(let records, let wantsRest):
            self.table.merge(sorted: records)
            let hasNews = self.staged.merge(sorted: records)
            if hasNews { self.keepsInFlight += 1 }
            guard wantsRest else { return (hasNews, nil) }
            // What is the same is confirmed, once the disk has it; until then whoever needs to know asks again.
            return (hasNews, self.table.records == records ? self.greeting : self.everything(wantsRest: false))
        }
    }

    /// A client's change goes to the disk.
    mutating func stage(_ record: Table.Record) {
        self.staged.merge(sorted: [record])
        self.keepsInFlight += 1
    }

    /// All that is known.
    func everything(wantsRest: Bool) -> Message { .records(self.table.records, wantsRest: wantsRest) }

    /// What a peer is told that may have missed something, or know something; nil for nothing.
    ///
    /// A node that knows nothing says nothing, since whoever knows something will. The hash is also the word that the disk has the
    /// table, so none is given while it has not.
    var greeting: Message? {
        self.table.records.isEmpty || self.keepsInFlight > 0 ? nil : .digest(self.table.hash)
    }

    /// Whether it is time to tell a random peer the hash, so that what was lost on the way is mended.
    mutating func mustGossip(at now: Instant, every interval: TimeSpan) -> Bool {
        guard now >= self.gossipAt else { return false }
        self.gossipAt = now.advanced(by: interval)
        return !self.table.records.isEmpty
    }
}

extension Node {
    /// A random peer that can be reached.
    func randomPeer(_ random: inout SeededRandom) -> NodeID? {
        guard self.peers.reachable.count > 1 else { return nil }
        let peers = self.peers.reachable.filter { $0 != self.me }
        return peers[Int(random.below(UInt64(peers.count)))]
    }

    /// Whether `node` owns ranges.
    func isBaseOwner(_ node: NodeID) -> Bool { self.baseOwners.contains { $0.node == node } }
}
