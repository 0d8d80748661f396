import Foundation
import GyreBase
import Synchronization

/// Two sites of two nodes are apart for longer than `--expiry-delay`, while clients on both sides add and those of one side take.
///
/// Every key has an owner on each side. A removal is recorded with the items that its answer names, so `Members` can judge
/// exactly: when the sites have met, a key has all that was added and not taken, and nothing else.
struct Sites {
    private static let clients = 8
    private let rounds: Int
    private let cluster: TestCluster
    private let recorder = Recorder()

    init(_ words: Words, _ cluster: TestCluster) {
        self.rounds = max(1, words.number("rounds", or: 2))
        self.cluster = cluster
    }

    func run() async throws {
        say("sites: n1 n2 and n3 n4, \(self.rounds) times apart, N=3 W=2 R=2")
        let network = try await Network(self.cluster)
        // The shortest that a node takes.
        self.cluster.options = ["--expiry-delay", "10s"] + StrictRedis.off
        try await self.cluster.startAll()
        // Only the final reads must have seen everything.
        self.recorder.history.withLock { ($0.freshUntil, $0.exclusiveUntil) = (0, 0) }
        var all: [SiteKey] = []
        for round in 0..<self.rounds {
            let keys = SiteKey.all(round: round)
            all += keys
            try await self.work(.before, keys)
            try await self.converge()
            try await network.cut([0, 1], from: [2, 3]) {
                // A side with one owner writes once it takes the others for dead.
                try await Task.sleep(for: .seconds(8))
                try await self.work(.apart, keys)
                // Time for each node to forget the removals, if it goes by the clock.
                try await Task.sleep(for: .seconds(35))
                try await self.work(.longApart, keys)
            }
            try await self.read(all)
            // These writes join the siblings.
            try await self.work(.after, keys)
            try await self.read(all)
        }
        try self.cluster.expectRunning()
        try self.judge(self.recorder.history.withLock { $0 })
    }

    private func work(_ stage: SiteKey.Stage, _ keys: [SiteKey]) async throws {
        try await self.withClients { user, client in
            let (half, item) = (Self.clients / 2, stage.rawValue * Self.clients + client)
            for key in keys {
                let isTaker = client / half == key.takingSite
                if !isTaker || key.takersAdd(in: stage) { Self.insist(user) { [key.add(item, user)] } }
                guard isTaker, stage == .apart else { continue }
                // Together they take as many as there were before the cut.
                for old in [client % half, client % half + half] { Self.insist(user) { key.take(old, user) } }
            }
        }
    }

    /// Asks until it is not refused.
    private static func insist(_ user: RedisUser, _ ask: () -> [Event]) {
        while user.link.open() {
            let events = ask()
            for event in events { user.record(event) }
            guard events.contains(where: { $0.outcome == .refused }) else { return }
            user.rest(100)
        }
    }

    private func converge() async throws {
        try await self.cluster.waitUntilNormal(within: Faults.patience)
        try await wait(.seconds(600), every: .seconds(1), until: "all hints are handed over") {
            try await self.cluster.hintsPending() == 0
        }
        _ = try await self.cluster.repair()
    }

    /// Reads each key through each node.
    private func read(_ keys: [SiteKey]) async throws {
        try await self.converge()
        try await self.withClients { user, client in
            for key in keys where client % 2 == 0 { RedisRun.readFinally({ [key.read($0)] }, user) }
        }
        try demand(self.recorder.count("unread") == 0, "all nodes are up, and a key cannot be read")
    }

    /// Runs two clients at each node, to their end.
    private func withClients(_ body: @escaping @Sendable (RedisUser, Int) -> Void) async throws {
        let goal = self.recorder.count("ended") + Self.clients
        for client in 0..<Self.clients {
            Thread.detachNewThread { [ports = self.cluster.redisPorts, recorder = self.recorder] in
                let random = SeededRandom(seed: UInt64(client))
                body(RedisUser(node: client / 2, ports: ports, recorder: recorder, random: random), client)
                recorder.next("ended")
            }
        }
        try await wait(.seconds(300), until: "all clients are served") { self.recorder.count("ended") == goal }
    }

    private func judge(_ history: History) throws {
        let verdict = Verdict(history)
        let file = self.cluster.directory + "/history.txt"
        try history.text.write(toFile: file, atomically: false, encoding: .utf8)
        let summary = "\(verdict.breaches.count) promises are broken; \(file)"
        try demand(verdict.breaches.isEmpty, ([summary] + verdict.lines).joined(separator: "\n"))
        let taken = history.events.count { $0.verb == .remove }
        let unknown = history.events.count { $0.outcome == .unknown }
        say("  \(history.events.count) events, \(taken) items taken, \(unknown) outcomes unknown")
        try demand(taken > 10 * unknown, "too little was acknowledged to judge by")
    }
}
