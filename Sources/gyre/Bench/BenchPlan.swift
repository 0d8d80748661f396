import GyreBase

/// A kind of operation in a benchmark.
enum BenchOperation: String, CaseIterable, Sendable {
    /// A put that overwrites.
    case put
    case get
    /// A query for `BenchSettings.rangeRows` consecutive keys.
    case range
    /// A get, then a put with the context it returned.
    case readModifyWrite = "rmw"
    /// A put of a key that does not exist yet. Used only to load keys.
    case insert
    /// A get, then a delete of the versions that it found. Used only to clean up.
    case delete
}

/// Named mixes of operations; the letters are those of YCSB (Cooper et al., SoCC 2010).
enum BenchWorkload: String, CaseIterable, Sendable {
    case put, get, mixed, range, a, b, c, d, f

    /// The percentage of operations that are gets. The remaining operations are `other`.
    var readPercent: UInt64 {
        switch self {
        case .put: 0
        case .get, .c, .range: 100
        case .mixed, .a, .f: 50
        case .b, .d: 95
        }
    }

    /// The operation by which the workload reads.
    var read: BenchOperation { self == .range ? .range : .get }

    /// The operation that the workload runs besides gets.
    var other: BenchOperation { self == .f ? .readModifyWrite : .put }

    /// A description of the mix for the report.
    var summary: String {
        let others =
            self.other == .readModifyWrite ? "read-modify-writes (rmw)" : self.addsKeys ? "puts of new keys" : "puts"
        switch self.readPercent {
        case 0: return "100% \(others)"
        case 100: return self == .range ? "queries of \(BenchSettings.rangeRows) rows" : "100% gets"
        case let percent: return "\(percent)% gets, \(100 - percent)% \(others)"
        }
    }

    /// Whether puts add new keys (YCSB D).
    var addsKeys: Bool { self == .d }

    /// The default key distribution. The lettered workloads use the same distributions as in YCSB.
    var distribution: BenchDistribution {
        switch self {
        case .put, .get, .mixed, .range: .uniform
        case .a, .b, .c, .f: .zipfian
        case .d: .latest
        }
    }
}

/// How keys are chosen.
enum BenchDistribution: String, CaseIterable, Sendable {
    case uniform, zipfian
    /// Zipfian, with the newest keys as the most popular.
    case latest
}

/// Chooses the key of each operation. The same seed gives the same keys.
struct KeyChooser {
    private let workload: BenchWorkload
    private let distribution: BenchDistribution
    private let zipf: Zipf?
    /// The current number of keys. It grows during YCSB workload D.
    private(set) var keyCount: UInt64
    /// The new keys whose puts are in flight, by client. As in YCSB, gets choose only keys below the lowest of these.
    private var adding: [Int: UInt64] = [:]

    init(workload: BenchWorkload, distribution: BenchDistribution, keyCount: UInt64) {
        self.workload = workload
        self.keyCount = keyCount
        self.distribution = distribution
        self.zipf = distribution == .uniform ? nil : Zipf(count: keyCount)
    }

    /// Records that the put of `client` has finished.
    mutating func endPut(of client: Int) { if !self.adding.isEmpty { self.adding[client] = nil } }

    /// The number of the key for the next operation.
    mutating func next(_ operation: BenchOperation, of client: Int, random: inout SeededRandom) -> UInt64 {
        if self.workload.addsKeys, operation == .put {
            self.adding[client] = self.keyCount
            self.keyCount += 1
            return self.keyCount - 1
        }
        let count = self.adding.values.min() ?? self.keyCount
        guard let rank = self.zipf?.rank(random: &random) else { return random.below(count) }
        if self.distribution == .latest { return count - 1 - rank }
        // Spread the popular ranks over the key space, so that they do not share a partition.
        return StableHash.xxh3(rank) % count
    }
}

/// Zipf-distributed ranks with exponent 0.99 (Gray et al., SIGMOD 1994, §3.2; as in YCSB).
struct Zipf {
    private static let theta = 0.99
    private let count: UInt64
    private let zeta: Double
    private let alpha: Double
    private let eta: Double

    init(count: UInt64) {
        precondition(count > 0, "zipf over no keys")
        self.count = count
        var zeta = 0.0
        for rank in 1...count { zeta += 1 / Self.power(Double(rank), Self.theta) }
        self.zeta = zeta
        self.alpha = 1 / (1 - Self.theta)
        let zetaOfTwo = 1 + 1 / Self.power(2, Self.theta)
        self.eta = (1 - Self.power(2 / Double(count), 1 - Self.theta)) / (1 - zetaOfTwo / zeta)
    }

    /// A rank, 0 for the most popular.
    func rank(random: inout SeededRandom) -> UInt64 {
        let u = Double(random.next() >> 11) / Double(1 << 53 as UInt64)
        let uz = u * self.zeta
        if uz < 1 { return 0 }
        if uz < 1 + Self.power(0.5, Self.theta) { return min(1, self.count - 1) }
        let rank = Double(self.count) * Self.power(self.eta * u - self.eta + 1, self.alpha)
        return min(UInt64(max(0, rank)), self.count - 1)
    }

    private static func power(_ base: Double, _ exponent: Double) -> Double { platformPower(base, exponent) }
}
