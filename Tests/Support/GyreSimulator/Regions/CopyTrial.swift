import GyreBase
import GyreMessages

/// The final phase of some multi-region runs. It starts a copy of one region, and then restores the original region
/// from that copy. Both clusters get writes, restarts and a new node. Both must unlink themselves without changing
/// anything in the other regions.
struct CopyTrial {
    private static let keys = (0..<8).map { "kept\($0)" }

    private let regions: LinkedRegions
    private let originals: Range<Int>
    private let victim: Int
    private var random: SeededRandom

    init(_ regions: LinkedRegions, random: SeededRandom) {
        self.regions = regions
        self.originals = regions.clusters.indices
        self.random = random
        self.victim = Int(self.random.below(UInt64(regions.clusters.count)))
    }

    mutating func run() throws(Violation) {
        try self.write(Self.keys.map { "SET \($0) v" })
        // Wait for all links first, because a copy that starts while its original is disconnected takes over the link.
        try self.expect("the regions are not fully connected") { [regions, originals] in
            originals.flatMap(regions.links).allSatisfy(\.fault.isEmpty)
        }
        self.regions.clusters[self.victim].copyDisks()
        if self.random.chance(1, in: 2) { try self.write(["SET later v"]) }

        let hasLinksOff = self.random.chance(1, in: 4)
        let copy = try self.regions.startCopy(of: self.victim, hasLinksOff: hasLinksOff)
        try self.disturb(copy, until: hasLinksOff ? .linksOff : .copy, commands: Self.keys.map { "DEL \($0)" })
        try self.regions.stop(copy)
        try self.check(Array(self.originals), keysExist: true)

        try self.write(Self.keys.map { "DEL \($0)" })
        // Write to every node, so that every saved disk is outdated. Otherwise a restored node could not be recognized
        // as outdated, and might link to other regions.
        try self.write(self.keyOfEachMember().map { "SET \($0) v" })
        // Wait until pings have told the other regions how far the disks have advanced, and the tombstones are
        // collected.
        try self.regions.wait(.seconds(3))
        try self.regions.putBack(self.victim)
        try self.disturb(self.victim, until: .putBack, commands: [])
        try self.check(self.originals.filter { $0 != self.victim }, keysExist: false)
    }

    /// Returns, for each member of the copied region, a key that the member owns.
    private func keyOfEachMember() -> [String] {
        let world = self.regions.worlds[self.victim]
        let candidates = (0..<1_000).lazy.map { "owned\($0)" }
        return world.members.compactMap { machine in
            candidates.first { key in
                guard let name = RedisHistory.name(key) else { return false }
                return world.owners(of: name).contains(machine.index)
            }
        }
    }

    /// Runs commands in the region that was copied, and waits until all regions have the result.
    private func write(_ commands: [String]) throws(Violation) {
        let replies = try self.regions.ask(commands, in: self.victim)
        guard !replies.contains("-"), case .done = try self.regions.ask(.admin(.regionBarrier), in: self.victim) else {
            throw Violation("copies", "writes did not reach all regions: \(replies)")
        }
    }

    /// Writes to a cluster and restarts its nodes until it has unlinked itself. Then adds a node, which must not link either.
    private mutating func disturb(_ cluster: Int, until cause: RemovalCause, commands: [String]) throws(Violation) {
        let world = self.regions.worlds[cluster]
        for _ in 0..<self.random.within(1...6) {
            try self.regions.wait(.milliseconds(self.random.within(1...700)))
            guard let machine = world.members.randomElement(using: &self.random) else { continue }
            machine.incarnation?.redis?.connect().send(commands + ["SET stray v"]) { _ in }
            guard self.random.chance(1, in: 3) else { continue }
            try world.stop(machine.index, losingPower: self.random.chance(1, in: 2))
            try world.start(machine.index)
        }
        let isUnlinked = { [regions] in regions.removals(in: cluster).allSatisfy { $0 == cause } }
        try self.expect("a region did not unlink itself with the reason '\(cause.word)'", isUnlinked)
        try self.regions.ask(commands + ["SET stray v"], in: cluster)
        guard try self.regions.join(cluster) else { return }
        try self.expect("a new node has not learned that its region is unlinked", isUnlinked)
        try self.regions.wait(.seconds(4))
    }

    private func expect(_ failure: String, _ condition: () -> Bool) throws(Violation) {
        try self.regions.wait(.seconds(60), until: condition)
        guard condition() else {
            throw Violation("copies", "\(failure): \(self.regions.clusters.indices.map(self.regions.links))")
        }
    }

    private func check(_ indices: [Int], keysExist: Bool) throws(Violation) {
        for region in indices {
            let name = LinkedRegions.names[region]
            guard self.regions.removals(in: region).allSatisfy({ $0 == nil }) else {
                throw Violation("copies", "region \(name) has unlinked itself, although it is not a copy")
            }
            let replies = try self.regions.ask(Self.keys.map { "EXISTS \($0)" } + ["EXISTS stray"], in: region)
            let expected = Self.keys.map { _ in keysExist ? ":1" : ":0" } + [":0"]
            guard replies == expected.joined(separator: " ") else {
                throw Violation("copies", "a copy of a region changed keys in region \(name): \(replies)")
            }
        }
    }
}
