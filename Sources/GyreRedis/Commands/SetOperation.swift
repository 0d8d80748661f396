public import GyreCausality
import GyreExecutor
public import NIOCore

/// A set or a sorted set that is an input of a `SetOperation`.
public protocol SetOperand {
    /// The number of members.
    var count: Int { get }
    /// The factor by which its scores are multiplied.
    var weight: Double { get }
    /// The score of a member before it is weighted; nil if there is no such member.
    func score(of member: ByteBuffer) -> Double?
    /// Visits the members until `body` returns false.
    func visit(_ body: (_ member: ByteBuffer, _ score: Double) -> Bool)
}

/// How the scores that a member has in several inputs become one.
public enum ScoreAggregate: CaseIterable, Sendable {
    case sum, min, max

    /// Adds `score` to the aggregate `total`. As in Redis, a NaN turns a sum into 0, and leaves a minimum or a maximum
    /// unchanged.
    fileprivate func combine(_ total: Double, _ score: Double) -> Double {
        switch self {
        case .sum: (total + score).zeroIfNaN
        case .min: score < total ? score : total
        case .max: score > total ? score : total
        }
    }
}

/// Combines sets and sorted sets. The raw value is part of the names of the commands.
public enum SetOperation: String, CaseIterable, Sendable {
    case intersection = "inter"
    case union
    case difference = "diff"

    /// The resulting members in no particular order. A difference ignores weights and the aggregate.
    public func apply(to inputs: [some SetOperand], aggregate: ScoreAggregate = .sum) -> [Scored] {
        switch self {
        case .intersection: Self.intersect(inputs, aggregate, limit: .max)
        case .union: Self.unite(inputs, aggregate)
        case .difference: Self.subtract(inputs)
        }
    }

    /// The size of the intersection, or `limit` if that is less. It stops as soon as it has reached the limit.
    public static func intersectionCount(of inputs: [some SetOperand], limit: Int) -> Int {
        Self.intersect(inputs, .sum, limit: limit).count
    }

    /// Sorts the inputs by size, which is the order in which Redis aggregates scores. Floating-point addition is not
    /// associative, so any other order could change the last bits of a sum.
    private static func smallestFirst<Input: SetOperand>(_ inputs: [Input]) -> [Input] {
        let places = inputs.indices.sorted { (inputs[$0].count, $0) < (inputs[$1].count, $1) }
        return places.map { inputs[$0] }
    }

    /// Visits only the smallest input, and looks its members up in the others.
    private static func intersect(_ inputs: [some SetOperand], _ aggregate: ScoreAggregate, limit: Int) -> [Scored] {
        precondition(limit > 0, "the limit of an intersection must be positive")
        let ordered = Self.smallestFirst(inputs)
        guard let smallest = ordered.first else { return [] }
        var result: [Scored] = []
        smallest.visit { member, score in
            var total = (score * smallest.weight).zeroIfNaN
            for other in ordered.dropFirst() {
                guard let otherScore = other.score(of: member) else { return true }
                total = aggregate.combine(total, otherScore * other.weight)
            }
            result.append(Scored(member: member, score: total))
            return result.count < limit
        }
        return result
    }

    private static func unite(_ inputs: [some SetOperand], _ aggregate: ScoreAggregate) -> [Scored] {
        var totals: [ByteBuffer: Double] = [:]
        for input in Self.smallestFirst(inputs) {
            input.visit { member, score in
                let weighted = (score * input.weight).zeroIfNaN
                if let total = totals.updateValue(weighted, forKey: member) {
                    totals[member] = aggregate.combine(total, weighted)
                }
                return true
            }
        }
        return totals.map { Scored(member: $0.key, score: $0.value) }
    }

    /// Subtracts the other inputs from the first. Each subtraction iterates only over the smaller of its two inputs.
    private static func subtract<Input: SetOperand>(_ inputs: [Input]) -> [Scored] {
        guard let first = inputs.first else { return [] }
        var excluded: Set<ByteBuffer> = []
        var larger: [Input] = []
        for other in inputs.dropFirst() {
            guard other.count < first.count else {
                larger.append(other)
                continue
            }
            other.visit { member, _ in
                excluded.insert(member)
                return true
            }
        }
        var result: [Scored] = []
        first.visit { member, score in
            if !excluded.contains(member), larger.allSatisfy({ $0.score(of: member) == nil }) {
                result.append(Scored(member: member, score: score))
            }
            return true
        }
        return result
    }
}

/// The collection under a key as an input. The members of a set have the score 1.
struct StoredOperand: SetOperand {
    let count: Int
    let weight: Double
    private let members: Collection
    private let now: UInt64

    /// A key that does not exist is an empty input.
    init(_ key: inout KeyState, _ kind: Collection.Kind, weight: Double = 1) throws(KeyError) {
        let members = try key.collection(kind)
        self.count = members.count(at: key.now)
        self.weight = weight
        self.members = members
        self.now = key.now
    }

    func score(of member: ByteBuffer) -> Double? {
        self.members.value(of: member, at: self.now).map(self.score(storedAs:))
    }

    func visit(_ body: (_ member: ByteBuffer, _ score: Double) -> Bool) {
        self.members.forEach(at: self.now) { body($0, self.score(storedAs: $1)) }
    }

    private func score(storedAs value: ByteBuffer) -> Double {
        self.members.kind == .set ? 1 : Double(text: value) ?? 0
    }
}

extension Double {
    /// Redis counts an infinity times 0, and the sum of opposite infinities, as 0.
    fileprivate var zeroIfNaN: Double { self.isNaN ? 0 : self }
}
