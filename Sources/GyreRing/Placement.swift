/// Assigns min(N, nodes) distinct owners to each partition. The owners are the first nodes clockwise on the
/// virtual-node ring, preferring distinct zones and skipping nodes that have reached their load cap (Mirrokni, Thorup
/// and Zadimoghaddam, "Consistent Hashing with Bounded Loads", SODA 2018).
///
/// The choice of partition that a full node rejects determines how much data moves later. This type uses deferred
/// acceptance (Gale and Shapley, 1962). A partition asks nodes in clockwise order, which is called its *walk*. A full
/// node keeps the partitions on whose walks it comes earliest, and rejects the others. The result does not depend on
/// the order of asking. A node that joins or leaves affects only the partitions that it gains or loses, and the few
/// that these displace.
///
/// Assigning partitions in index order moved up to a tenth more data in measurements. Ranking the nodes by a hash of
/// the partition and the node also moves more data.
struct Placement {
    /// The owners as indexes into the members: `ownersPerPartition` for each partition, in order of preference.
    private(set) var owners: [Int] = []

    /// A partition that a node has accepted. When the node is full, it gives up the claim that sorts last.
    private struct Claim: Comparable {
        let rank: Int
        let distance: UInt64
        let partition: Int
        static func < (a: Self, b: Self) -> Bool {
            if a.rank != b.rank { return a.rank < b.rank }
            return a.distance != b.distance ? a.distance < b.distance : a.partition < b.partition
        }
    }

    private let partitionCount: Int
    private let replicas: Int
    private let zones: [Int]
    /// How many owners of a partition may be in a zone that already has one of its owners.
    private let zoneSharesMax: Int
    private let caps: [Int]
    private let walkLength: Int
    private let walk: (nodes: [Int], distances: [UInt64])
    /// For each node, a max-heap of its claims. The root is the claim that it gives up first.
    private var claims: [[Claim]]
    /// For each partition, the positions of its owners on its walk, in ascending order.
    private var assignedRanks: [[Int]]

    /// - Parameter members: sorted by `RingMember.place`; not empty.
    init(members: [RingMember], options: RingOptions) {
        let names = Set(members.map(\.zone)).sorted()
        let zones = members.map { member in names.firstIndex(of: member.zone) ?? 0 }
        self.partitionCount = options.partitionCount
        self.replicas = min(options.replicas, members.count)
        self.zones = zones
        self.zoneSharesMax = max(0, self.replicas - names.count)
        let shares = Shares(
            weights: members.map(\.weight),
            zones: zones,
            zoneCount: names.count,
            partitionCount: options.partitionCount,
            replicas: self.replicas
        )
        self.caps = shares.caps
        // Zones can make a partition skip many nodes. Without zones, it asks far fewer than 32.
        self.walkLength = min(members.count, names.count > 1 ? 128 : 32)
        self.walk = VirtualNodes(members: members).walks(
            partitionCount: options.partitionCount, length: self.walkLength, nodeCount: members.count)
        self.claims = [[Claim]](repeating: [], count: members.count)
        self.assignedRanks = [[Int]](repeating: [], count: options.partitionCount)
        self.accept()
        self.collect()
    }

    /// Lets each partition ask nodes until it has enough owners or its walk is exhausted.
    private mutating func accept() {
        var waiting = Array((0..<self.partitionCount).reversed())
        while let partition = waiting.popLast() {
            while self.assignedRanks[partition].count < self.replicas {
                guard let displaced = self.ask(for: partition) else { break }
                if displaced != partition { waiting.append(displaced) }
            }
        }
    }

    /// Finds the next owner of `partition`. Returns the partition that was displaced, `partition` itself if none was,
    /// or nil if no node on the walk accepts it.
    private mutating func ask(for partition: Int) -> Int? {
        let start = partition * self.walkLength
        for rank in 0..<self.walkLength where self.mayLock(rank, partition) {
            let node = self.walk.nodes[start + rank]
            let claim = Claim(rank: rank, distance: self.walk.distances[start + rank], partition: partition)
            if self.claims[node].count < self.caps[node] {
                self.push(claim, to: node)
            } else if let worst = self.claims[node].first, claim < worst {
                self.replaceWorst(of: node, by: claim)
                self.assignedRanks[worst.partition].removeAll { $0 == worst.rank }
                self.assign(rank, partition)
                return worst.partition
            } else {
                continue
            }
            self.assign(rank, partition)
            return partition
        }
        return nil
    }

    private mutating func assign(_ rank: Int, _ partition: Int) {
        let place = self.assignedRanks[partition].firstIndex { $0 > rank } ?? self.assignedRanks[partition].count
        self.assignedRanks[partition].insert(rank, at: place)
    }

    /// Whether the node at `rank` can be added to the current owners of `partition`.
    private func mayLock(_ rank: Int, _ partition: Int) -> Bool {
        let start = partition * self.walkLength
        let zone = self.zones[self.walk.nodes[start + rank]]
        var shared = 0
        var isShared = false
        for (index, other) in self.assignedRanks[partition].enumerated() {
            if other == rank { return false }
            let otherZone = self.zones[self.walk.nodes[start + other]]
            if otherZone == zone { isShared = true }
            for earlier in self.assignedRanks[partition][..<index]
            where self.zones[self.walk.nodes[start + earlier]] == otherZone {
                shared += 1
                break
            }
        }
        return !isShared || shared < self.zoneSharesMax
    }

    /// Converts `assignedRanks` into `owners`, and completes the partitions whose candidate nodes were all full.
    private mutating func collect() {
        var loads = self.claims.map(\.count)
        var lists = self.assignedRanks.indices.map { partition in
            self.assignedRanks[partition].map { self.walk.nodes[partition * self.walkLength + $0] }
        }
        for partition in lists.indices {
            while lists[partition].count < self.replicas {
                let free = self.zones.indices.filter { self.fits($0, into: lists[partition]) }
                guard let best = free.min(by: { loads[$0] - self.caps[$0] < loads[$1] - self.caps[$1] }) else {
                    preconditionFailure("\(lists[partition]) of \(self.replicas) owners, \(self.zones.count) nodes")
                }
                if loads[best] < self.caps[best] || !self.swap(into: partition, free, &lists, &loads) {
                    // Distinct owners and zones take priority over the load cap.
                    lists[partition].append(best)
                    loads[best] += 1
                }
            }
        }
        self.owners = lists.flatMap { $0 }
    }

    /// Makes room on one of the full nodes in `wanted` by moving another partition to a node with spare capacity.
    private func swap(into partition: Int, _ wanted: [Int], _ lists: inout [[Int]], _ loads: inout [Int]) -> Bool {
        let spare = self.zones.indices.filter { loads[$0] < self.caps[$0] }
        for step in 1..<self.partitionCount {
            let other = (partition + step) % self.partitionCount
            for (place, node) in lists[other].enumerated() where wanted.contains(node) {
                var rest = lists[other]
                rest.remove(at: place)
                guard let instead = spare.first(where: { $0 != node && self.fits($0, into: rest) }) else { continue }
                lists[other][place] = instead
                lists[partition].append(node)
                loads[instead] += 1
                return true
            }
        }
        return false
    }

    /// Whether `node` can be added to the owners `nodes`.
    private func fits(_ node: Int, into nodes: [Int]) -> Bool {
        if nodes.contains(node) { return false }
        var used: [Int] = []
        for other in nodes where !used.contains(self.zones[other]) { used.append(self.zones[other]) }
        return !used.contains(self.zones[node]) || nodes.count - used.count < self.zoneSharesMax
    }

    private mutating func push(_ claim: Claim, to node: Int) {
        self.claims[node].append(claim)
        var child = self.claims[node].count - 1
        while child > 0, self.claims[node][(child - 1) / 2] < self.claims[node][child] {
            self.claims[node].swapAt(child, (child - 1) / 2)
            child = (child - 1) / 2
        }
    }

    private mutating func replaceWorst(of node: Int, by claim: Claim) {
        self.claims[node][0] = claim
        var parent = 0
        while true {
            var greatest = parent
            for child in [2 * parent + 1, 2 * parent + 2] where child < self.claims[node].count {
                if self.claims[node][greatest] < self.claims[node][child] { greatest = child }
            }
            if greatest == parent { return }
            self.claims[node].swapAt(parent, greatest)
            parent = greatest
        }
    }
}
