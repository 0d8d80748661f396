import GyreBase

/// The two kinds of request that are timed separately, because only writes wait for a sync.
enum RequestClass: Int, CaseIterable {
    case read
    case write
}

/// The classes of requests that a node finds slow at a peer. It is sent in a probe's tag, so the bits must not change.
struct SlownessReport: OptionSet {
    let rawValue: UInt8

    static let reads = SlownessReport(rawValue: 1)
    static let writes = SlownessReport(rawValue: 2)
}

/// The measured speed of one connected peer, and that peer's reports about this node.
struct WatchedPeer {
    /// The accumulated lateness (`RequestTimer.debt`) at which a peer counts as slow. It stays slow until that is zero.
    private static let slowDebt: Int64 = 200_000_000
    /// The debt at which a peer is told that it is slow, if it was also late within `lateMemory`.
    private static let reportedDebt: Int64 = 600_000_000
    private static let lateMemory = TimeSpan.milliseconds(1_500)

    let node: NodeID
    var timers: InlineArray<2, RequestTimer> = InlineArray(repeating: RequestTimer())
    /// For each request class, when the peer was last late while other peers were known to be fast.
    var lateAt: InlineArray<2, Instant?> = InlineArray(repeating: nil)
    private(set) var isSlow = false
    /// False if both timers are idle. Ticks skip such peers, which are the majority in a large cluster.
    private(set) var isActive = false
    /// A key that the peer owns, for probes.
    var probeName: ObjectName?
    var nextProbeAt = Instant.start

    /// When the peer last sent any message. `askedAt` is when it last sent a read or a write.
    var heardAt: Instant?
    var askedAt: Instant?
    /// The peer's latest report about this node, which arrived in a probe at `reportedAt`.
    var report: SlownessReport = []
    var reportedAt = Instant.start

    init(_ node: NodeID) { self.node = node }

    var debt: Int64 { max(self.timers[0].debt, self.timers[1].debt) }

    /// Starts timing a request unless enough others are being timed, and returns whether it did.
    mutating func onSent(_ kind: RequestClass, _ tag: UInt64, at now: Instant) -> Bool {
        self.isActive = true
        return self.timers[kind.rawValue].onSent(tag, at: now)
    }

    /// Updates `isSlow` from the current debt, and returns whether it changed.
    mutating func judge() -> Bool {
        let wasSlow = self.isSlow
        self.isSlow = self.debt >= Self.slowDebt || wasSlow && self.debt > 0
        self.isActive = !self.timers[0].isAtRest || !self.timers[1].isAtRest
        return self.isSlow != wasSlow
    }

    /// The slowness that this node reports to the peer.
    func findings(at now: Instant) -> SlownessReport {
        var findings: SlownessReport = []
        for kind in RequestClass.allCases where self.timers[kind.rawValue].debt >= Self.reportedDebt {
            guard let lateAt = self.lateAt[kind.rawValue], now.since(lateAt) < Self.lateMemory else { continue }
            findings.insert(kind == .read ? .reads : .writes)
        }
        return findings
    }
}

/// Finds the peers that are much slower than the others (docs/internals/membership.md#slow-nodes).
struct PeerWatch {
    /// A request is late if it takes longer than this, and longer than `lateFactor` times the median of the other
    /// peers.
    static let lateLeast: Int64 = 50_000_000
    private static let lateFactor: Int64 = 4

    /// The sorted IDs of the peers, in the same order as `peers`.
    private var nodes: [NodeID] = []
    var peers: [WatchedPeer] = []
    private(set) var slowCount = 0

    func index(of node: NodeID) -> Int? {
        let index = self.insertionIndex(of: node)
        return index < self.nodes.count && self.nodes[index] == node ? index : nil
    }

    mutating func add(_ node: NodeID) {
        guard self.index(of: node) == nil else { return }
        let index = self.insertionIndex(of: node)
        self.nodes.insert(node, at: index)
        self.peers.insert(WatchedPeer(node), at: index)
    }

    mutating func remove(_ node: NodeID) {
        guard let index = self.index(of: node) else { return }
        if self.peers[index].isSlow { self.slowCount -= 1 }
        self.nodes.remove(at: index)
        self.peers.remove(at: index)
    }

    /// Excludes a pause of this node from the latencies of all peers.
    mutating func excuse(_ span: TimeSpan) {
        for index in self.peers.indices {
            for kind in RequestClass.allCases { self.peers[index].timers[kind.rawValue].excuse(span) }
        }
    }

    /// Accounts for the `elapsed` time since the last review, and returns how many peers have become slow.
    mutating func review(elapsed: TimeSpan, at now: Instant) -> Int {
        self.review(.read, elapsed: elapsed.nanoseconds, at: now)
        self.review(.write, elapsed: elapsed.nanoseconds, at: now)
        var found = 0
        for index in self.peers.indices where self.peers[index].isActive && self.peers[index].judge() {
            let isSlow = self.peers[index].isSlow
            self.slowCount += isSlow ? 1 : -1
            if isSlow { found += 1 }
        }
        return found
    }

    private mutating func review(_ kind: RequestClass, elapsed: Int64, at now: Instant) {
        let slot = kind.rawValue
        // The sorted reference latencies, which are computed only if a peer may be late.
        var references: [Int64] = []
        for index in self.peers.indices where self.peers[index].isActive {
            self.peers[index].timers[slot].expire(at: now)
            let delay = self.peers[index].timers[slot].delay(at: now)
            guard delay > Self.lateLeast else {
                self.peers[index].timers[slot].drain(elapsed)
                continue
            }
            if references.isEmpty { references = self.peers.compactMap { $0.timers[slot].reference(at: now) }.sorted() }
            let median = Self.median(of: references, without: self.peers[index].timers[slot].reference(at: now))
            guard delay / Self.lateFactor > median ?? 0 else {
                self.peers[index].timers[slot].drain(elapsed)
                continue
            }
            self.peers[index].timers[slot].charge(elapsed, at: now)
            if median != nil { self.peers[index].lateAt[slot] = now }
        }
    }

    /// The upper median of `sorted`, excluding the value `own`.
    private static func median(of sorted: [Int64], without own: Int64?) -> Int64? {
        guard let own else { return sorted.isEmpty ? nil : sorted[sorted.count / 2] }
        guard sorted.count > 1 else { return nil }
        let middle = (sorted.count - 1) / 2
        return own <= sorted[middle] ? sorted[middle + 1] : sorted[middle]
    }

    private func insertionIndex(of node: NodeID) -> Int {
        var low = 0
        var high = self.nodes.count
        while low < high {
            let middle = (low + high) / 2
            if self.nodes[middle].rawValue < node.rawValue { low = middle + 1 } else { high = middle }
        }
        return low
    }
}
