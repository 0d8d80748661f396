package import GyreBase

/// The latencies and fault rates of the links, drawn once per seed.
package struct LinkRates: Hashable, Sendable {
    /// The minimum latency of a message.
    package var latencyLeast = TimeSpan.microseconds(100)
    /// Each message takes `latencyLeast` plus a random time, which is usually at most this long.
    package var latencySpread = TimeSpan.microseconds(400)
    /// The number of messages in 1,000 that are lost.
    package var lossPerMille: UInt64 = 0
    /// The number of messages in 1,000 that arrive twice.
    package var duplicatePerMille: UInt64 = 0
    /// The number of messages in 1,000 that are delayed so that later ones can overtake them.
    package var reorderPerMille: UInt64 = 0
    /// The maximum extra delay of a reordered message.
    package var reorderDelayMost = TimeSpan.milliseconds(50)

    /// Links that lose nothing.
    package init() {}
}

/// Decides whether and when each message arrives. It models directed links with latency, loss, duplication, reordering,
/// clogging and cuts.
///
/// The model has its own random stream, and is not shared between threads.
package struct LinkModel: Sendable {
    package let nodeCount: Int
    /// The current latencies and fault rates.
    package var rates: LinkRates
    private var random: SeededRandom
    /// Whether each link drops all messages, indexed by `from * nodeCount + to`.
    private var isCut: [Bool]
    /// The earliest arrival time on each link, indexed by `from * nodeCount + to`.
    private var cloggedUntil: [Instant]
    /// The extra latency of each node's messages, in both directions.
    private var delays: [TimeSpan]

    /// Creates links between `nodeCount` nodes, with no cuts, clogs or extra delays.
    package init(nodeCount: Int, rates: LinkRates, random: SeededRandom) {
        self.nodeCount = nodeCount
        self.rates = rates
        self.random = random
        self.isCut = Array(repeating: false, count: nodeCount * nodeCount)
        self.cloggedUntil = Array(repeating: .start, count: nodeCount * nodeCount)
        self.delays = Array(repeating: .zero, count: nodeCount)
    }

    /// Whether messages pass from one node to the other.
    package func passes(from: Int, to: Int) -> Bool { !self.isCut[from * self.nodeCount + to] }
    /// Whether messages pass both ways, as a handshake needs.
    package func joins(_ a: Int, _ b: Int) -> Bool { self.passes(from: a, to: b) && self.passes(from: b, to: a) }
    /// Whether any link is cut.
    package var hasCuts: Bool { self.isCut.contains(true) }

    /// Cuts or restores one direction of a link.
    package mutating func setCut(_ cut: Bool, from: Int, to: Int) { self.isCut[from * self.nodeCount + to] = cut }

    /// Cuts or restores all links of one node.
    mutating func setIsolated(_ isIsolated: Bool, node: Int) {
        for other in 0..<self.nodeCount where other != node {
            self.setCut(isIsolated, from: node, to: other)
            self.setCut(isIsolated, from: other, to: node)
        }
    }

    /// Adds `delay` to every message to or from a node.
    mutating func setDelay(_ delay: TimeSpan, of node: Int) { self.delays[node] = delay }

    /// How much longer than usual a message takes because one of the two nodes has a slow link.
    func delay(from: Int, to: Int) -> TimeSpan { max(self.delays[from], self.delays[to]) }

    /// Delays all messages in one direction until `time`.
    package mutating func clog(from: Int, to: Int, until time: Instant) {
        self.cloggedUntil[from * self.nodeCount + to] = time
    }

    /// Restores all cut and clogged links.
    package mutating func mendAll() {
        for index in self.isCut.indices {
            self.isCut[index] = false
            self.cloggedUntil[index] = .start
        }
    }

    /// Draws the latency of one message, without faults.
    package mutating func drawLatency() -> TimeSpan {
        let spread = UInt64(self.rates.latencySpread.nanoseconds) + 1
        // One message in 64 takes up to eight times as long: real latencies have a tail.
        let factor: UInt64 = self.random.chance(1, in: 64) ? 8 : 1
        return TimeSpan(
            nanoseconds: self.rates.latencyLeast.nanoseconds + Int64(self.random.below(spread * factor)))
    }

    /// Appends the arrival times of a message to `arrivals`: none if it is lost, and two if it is duplicated.
    package mutating func send(from: Int, to: Int, at now: Instant, arrivals: inout [Instant]) {
        guard self.passes(from: from, to: to) else { return }
        if self.random.chance(self.rates.lossPerMille, in: 1_000) { return }
        let copies = self.random.chance(self.rates.duplicatePerMille, in: 1_000) ? 2 : 1
        for _ in 0..<copies {
            var arrival = now.advanced(by: self.drawLatency()).advanced(by: self.delay(from: from, to: to))
            if self.random.chance(self.rates.reorderPerMille, in: 1_000) {
                let most = UInt64(self.rates.reorderDelayMost.nanoseconds) + 1
                arrival = arrival.advanced(by: TimeSpan(nanoseconds: Int64(self.random.below(most))))
            }
            arrivals.append(max(arrival, self.cloggedUntil[from * self.nodeCount + to]))
        }
    }
}

/// A shape of network partition. Partial partitions are included because 29% of partition-related failures require one.
package enum PartitionShape: CaseIterable, Sendable {
    /// One node is cut off from all others.
    case isolateOne
    /// Two groups cannot reach each other.
    case halves
    /// Two groups cannot reach each other, but one node can reach both.
    case bridge
    /// One node can send but not receive, or the reverse.
    case oneWay
    /// Two nodes cannot reach each other, but all others can reach both.
    case partial
}

extension LinkModel {
    /// Cuts links in the given shape, choosing the nodes with `random`. Existing cuts remain.
    package mutating func cut(_ shape: PartitionShape, random: inout SeededRandom) {
        guard self.nodeCount > 1 else { return }
        let order = (0..<self.nodeCount).shuffled(using: &random)
        switch shape {
        case .isolateOne:
            for other in order.dropFirst() { self.cutBoth(order[0], other) }
        case .halves:
            let size = 1 + Int(random.below(UInt64(self.nodeCount - 1)))
            for a in order[..<size] { for b in order[size...] { self.cutBoth(a, b) } }
        case .bridge:
            let rest = Array(order.dropFirst())
            let half = rest.count / 2
            for a in rest[..<half] { for b in rest[half...] { self.cutBoth(a, b) } }
        case .oneWay:
            let hears = random.chance(1, in: 2)
            for other in order.dropFirst() {
                self.setCut(true, from: hears ? order[0] : other, to: hears ? other : order[0])
            }
        case .partial:
            self.cutBoth(order[0], order[1])
        }
    }

    private mutating func cutBoth(_ a: Int, _ b: Int) {
        self.setCut(true, from: a, to: b)
        self.setCut(true, from: b, to: a)
    }
}
