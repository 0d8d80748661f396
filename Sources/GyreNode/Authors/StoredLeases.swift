import GyreBase
import GyreMembership
import GyreMessages
import GyreStorage
import NIOCore

/// The lease numbers that this node keeps on its disk, so that a rolled-back disk is detected even after all nodes have
/// restarted (docs/internals/damage.md#rolled-back-disks). The encoding is frozen (docs/internals/storage-format.md).
struct StoredLeases {
    static let storeInterval = TimeSpan.seconds(1)
    private static let version: UInt8 = 1
    /// The first byte of a document that was written at a clean shutdown.
    private static let finalVersion: UInt8 = 2

    /// The highest number that each member is known to have published.
    var members: [NodeID: UInt64] = [:]
    /// The numbers from the last clean shutdown that their members have not been told yet.
    var final: [NodeID: UInt64] = [:]
    /// Whether the document is written for the last time, so that no member can publish a number that it lacks.
    var isFinal = false
    /// The highest number that this node may have published, while it publishes no higher one. Each start raises the
    /// disk's number, which would otherwise hide a rollback from members that are down.
    var published: UInt64?
    var storeAt = Instant.start
    /// The tag of the last write of the document, which must not raise this node's own number.
    var tag: UInt64 = 0
    /// The disk's lease number when this incarnation started.
    private var floor: UInt64 = 0

    init() {}

    /// Reads the stored document. An unreadable one counts as empty, which only weakens the detection.
    init(_ recovered: RecoveredState, leaseBlock: UInt64) {
        self.floor = recovered.counterFloor
        guard var bytes = recovered.leases, let version = bytes.readInteger(as: UInt8.self),
            version == Self.version || version == Self.finalVersion,
            let (published, floor) = bytes.readMultipleIntegers(as: (UInt64, UInt64).self)
        else { return }
        // A repair that keeps an outdated store skips the lost leases. The node must not be found behind again for them.
        if published > 0, recovered.counterFloor &- floor < 2 * leaseBlock { self.published = published }
        while let (node, number) = bytes.readMultipleIntegers(as: (UInt64, UInt64).self) {
            self.members[NodeID(rawValue: node)] = number
        }
        if version == Self.finalVersion { self.final = self.members }
    }

    var document: ByteBuffer {
        var bytes = ByteBuffer(integer: self.isFinal ? Self.finalVersion : Self.version)
        bytes.writeMultipleIntegers(self.published ?? 0, self.floor)
        for (node, number) in self.members.sorted(by: { $0.key < $1.key }) {
            bytes.writeMultipleIntegers(node.rawValue, number)
        }
        return bytes
    }
}

extension Node {
    /// Stores the members' lease numbers if they have changed, at most once a second unless `isLast` is set.
    mutating func storeMemberLeases(isLast: Bool = false) {
        guard isLast || self.now.instant >= self.authors.leases.storeAt else { return }
        self.authors.leases.storeAt = self.now.instant.advanced(by: StoredLeases.storeInterval)
        var numbers: [NodeID: UInt64] = [:]
        for record in self.membership.members where record.node != self.me && record.state != .removed {
            numbers[record.node] = self.rememberedLease(of: record)
        }
        // A number that this incarnation has only read from its disk may be outdated.
        let areCurrent = numbers.keys.allSatisfy { self.membership.record(of: $0)?.leased != nil }
        if isLast { self.authors.leases.isFinal = self.hasAdoptedCurrent && areCurrent }
        guard numbers != self.authors.leases.members || isLast && self.authors.leases.isFinal else { return }
        self.authors.leases.members = numbers
        self.storeLeases(as: .note)
    }

    mutating func storeLeases(as work: DiskWork) {
        let tag = self.diskTag(work)
        self.authors.leases.tag = tag.rawValue
        self.store(.keep(tag, document: .leases, self.authors.leases.document))
    }

    /// Tells a peer its lease number before any other message, so that it uses no record of a rolled-back disk.
    mutating func greetWithLease(_ node: NodeID, at address: PeerAddress) {
        // At another address, the peer may be a second process with the same ID, and must not replace the first.
        guard let record = self.membership.record(of: node), record.address == address,
            let number = self.rememberedLease(of: record)
        else { return }
        self.send(node, .repair(.storedLease(number)))
        // Gossip may already have brought the number of the peer's new incarnation, which confirms nothing.
        guard let final = self.authors.leases.final.removeValue(forKey: node) ?? record.leased, self.hasAdoptedCurrent
        else { return }
        self.send(node, .repair(.finalLease(final)))
    }

    /// Passes on the numbers that gossip does not carry. The peer may receive dots of these members from this node, and
    /// must then not confirm a disk that has forgotten them.
    mutating func tellMemberLeases(to peer: NodeID) {
        let numbers = self.authors.leases.members.filter { node, _ in
            node != peer && self.membership.record(of: node)?.leased == nil
        }
        if self.hasAdoptedCurrent, !numbers.isEmpty { self.send(peer, .repair(.memberLeases(numbers))) }
    }

    mutating func onMemberLeases(_ numbers: [NodeID: UInt64]) {
        for (node, number) in numbers {
            if let final = self.authors.leases.final[node] { self.authors.leases.final[node] = max(final, number) }
        }
    }

    private func rememberedLease(of record: MemberRecord) -> UInt64? {
        [record.leased, self.authors.leases.members[record.node]].compactMap { $0 }.max()
    }
}
