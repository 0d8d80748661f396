import GyreMerkle

/// Chooses the ranges of Merkle leaves that a backup requests from an owner.
///
/// Changed leaves are scattered, and a request costs as much as listing dozens of small objects. A range therefore
/// includes the unchanged leaves between two changed ones, unless they hold much data.
struct LeafRanges {
    /// The cost of listing an object, apart from reading its record. Costs are expressed in bytes read.
    private static let objectCost = 1 << 10
    /// The cost of a further request.
    private static let requestCost = 48 << 10

    private var costs = [Int](repeating: 0, count: MerkleShape.leavesPerPartition)

    /// Records an object that the backup already has.
    mutating func add(recordBytes: Int, in leaf: Int) { self.costs[leaf] += Self.objectCost + recordBytes }

    /// Returns ranges that include all of `leaves`, which must be in ascending order.
    func covering(_ leaves: [Int]) -> [Range<Int>] {
        var ranges: [Range<Int>] = []
        for leaf in leaves {
            if let last = ranges.last, self.costs[last.upperBound..<leaf].reduce(0, +) <= Self.requestCost {
                ranges[ranges.count - 1] = last.lowerBound..<leaf + 1
            } else {
                ranges.append(leaf..<leaf + 1)
            }
        }
        return ranges
    }
}
