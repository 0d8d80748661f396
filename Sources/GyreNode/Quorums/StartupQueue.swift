import GyreBase
import GyreMessages

/// The requests that wait until a node that has just started is connected to enough of its peers.
struct StartupQueue {
    /// The phase of startup, which depends on the time since the node started.
    enum Phase {
        /// Running peers may not be connected yet, so even a request that fallbacks could serve waits for its owners.
        case connecting
        /// Only a request that would otherwise fail waits.
        case awaitingQuorum
        case over
    }

    struct Entry {
        let request: ClientRequest
        let target: ReplyTarget
        let trace: TraceContext?
        /// When the request stops waiting. This leaves part of its timeout for the attempt itself.
        let releaseAt: Instant
        let deadline: Instant
    }

    private static let connectingPeriod = TimeSpan.seconds(1)
    private static let quorumPeriod = TimeSpan.seconds(5)

    private(set) var phase = Phase.connecting
    private let startedAt: Instant
    /// The nodes that have been reachable at some time since the start.
    private var reached: Set<NodeID>
    private var entries: [Entry] = []
    private var writtenTokens: Set<Token> = []
    private var reviewAt = Instant.distantFuture

    init(of node: NodeID, at now: Instant) {
        self.startedAt = now
        self.reached = [node]
    }

    var count: Int { self.entries.count }

    /// Whether the first connection to `node` is still expected.
    func expects(_ node: NodeID) -> Bool { self.phase != .over && !self.reached.contains(node) }

    /// Whether `request` is a write that would overtake a waiting write to the same key.
    func wouldOvertake(_ request: ClientRequest) -> Bool {
        guard case .write(let write) = request else { return false }
        return self.writtenTokens.contains(write.name.token)
    }

    mutating func noteReachable(_ nodes: [NodeID]) {
        guard self.phase != .over else { return }
        self.reached.formUnion(nodes)
        self.reviewAt = .start
    }

    /// Makes the next tick check whether the entries still have to wait.
    mutating func review() { self.reviewAt = .start }

    mutating func append(_ entry: Entry) {
        self.entries.append(entry)
        self.reviewAt = min(self.reviewAt, entry.releaseAt)
        if case .write(let write) = entry.request { self.writtenTokens.insert(write.name.token) }
    }

    /// Advances the phase. If the wait of any entry may have ended, removes and returns all entries in order.
    mutating func takeForReview(at now: Instant) -> [Entry] {
        let age = now.since(self.startedAt)
        let phase: Phase = age < Self.connectingPeriod ? .connecting : age < Self.quorumPeriod ? .awaitingQuorum : .over
        guard phase != self.phase || now >= self.reviewAt else { return [] }
        let entries = self.entries
        self.phase = phase
        self.entries = []
        self.writtenTokens = []
        self.reviewAt = .distantFuture
        return entries
    }
}
