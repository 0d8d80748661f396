import Foundation
import GyreBase
import GyreClient
import Synchronization

/// Redis clients count, lock, transact and pass jobs through all nodes while these fail; then their history is judged.
///
/// No judge knows a time limit: what is slow is waited for, and what got no answer may have happened or not.
struct RedisRun {
    private static let roamingClientCount = 24
    private static let mixedClientCount = 4
    private static let shownFindingsMax = 12

    private let seconds: Int
    /// The least number of kills in each stage.
    private let kills: Int
    private let hasCuts: Bool
    private let hasRollingRestarts: Bool
    private let hasJoin: Bool
    /// Whether takeovers are given back. This needs five strict nodes and no cuts.
    private let hasTakeovers: Bool
    /// Whether every guarantee must hold throughout the run, including linearizability.
    private let isStrict: Bool
    private let seed: UInt64
    private let isKept: Bool
    private let cluster: TestCluster
    private let recorder = Recorder()

    init(_ words: Words, _ cluster: TestCluster) {
        self.seconds = words.number("seconds", or: 35)
        self.kills = max(1, words.number("kills", or: 3))
        self.hasCuts = words.number("cuts", or: 0) == 1
        self.hasRollingRestarts = words.number("rolls", or: 1) == 1
        self.hasJoin = words.number("joins", or: 1) == 1
        self.hasTakeovers = words.number("takeovers", or: 0) == 1
        self.isStrict = words.number("strict", or: 1) == 1
        self.seed = words.seed
        self.isKept = words.isKept
        self.cluster = cluster
    }

    func run() async throws {
        say("redis: seed \(self.seed), \(self.cluster.addresses.count) nodes, \(self.seconds) s, N=3 W=2 R=2")
        say("  the judges find the fault in each of \(try Forgeries.check()) forged histories")
        let network = self.hasCuts ? try await Network(self.cluster) : nil
        var faults = Faults(
            cluster: self.cluster, network: network, recorder: self.recorder, random: SeededRandom(seed: self.seed))
        if !self.isStrict { self.cluster.options += StrictRedis.off }
        try await faults.start(Array(self.cluster.addresses.indices))
        try await self.cluster.waitUntilNormal(within: Faults.patience)
        if self.isStrict { try await StrictRedis.waitUntilInForce(self.cluster) }
        try await wait(Faults.patience, until: "the jobs are in their list") {
            Carousel.fill(port: self.cluster.redisPorts[0])
        }
        var clients = self.startClients()
        if self.isStrict { clients += try self.startRoamingClients() + self.startMixedClients() }
        defer { self.recorder.isOver.store(true, ordering: .relaxed) }
        try await self.serve(clients, rounds: 10)
        try await self.inflict(&faults)
        try await self.serve(clients, rounds: 1)
        self.recorder.isOver.store(true, ordering: .relaxed)
        try await wait(Faults.patience, until: "the clients end") { self.recorder.count("ended") == clients.count }
        try await self.readBack()
        if self.isStrict { try await self.readStrictKeys() }
        try self.cluster.expectRunning()
        try self.judge(self.recorder.history.withLock { $0 })
    }

    // MARK: - Clients

    /// One client of each kind for each node; their names.
    private func startClients() -> [String] {
        let rounds: [(name: String, pause: Int, round: @Sendable (RedisUser) -> Bool)] =
            [
                ("members a", 8, Members.round), ("members b", 8, Members.round), ("tickets", 15, Tickets.round),
                ("locks", 15, Locks.round), ("swaps", 10, Swaps.round), ("batches", 60, Writes.batch),
                ("producer", 25, Queues.produce), ("transfers", 20, Bank.transfer), ("audits", 30, Bank.round),
                ("carousel", 20, Carousel.round),
            ] + Queues.Kind.allCases.map { kind in ("\(kind)", 0, { @Sendable in Queues.consume(kind, $0) }) }
        var names: [String] = []
        // The total load is the same for any number of nodes.
        let nodeCount = self.cluster.addresses.count
        for node in self.cluster.addresses.indices {
            for (kind, pause, round) in rounds {
                let name = "\(kind) at \(self.cluster.name(node))"
                names.append(name)
                self.spawn(node, names.count) { user in user.work(name, pause: pause * nodeCount / 3) { round(user) } }
            }
            let name = "messages at \(self.cluster.name(node))"
            names.append(name)
            self.spawn(node, names.count) { user in
                // The first node listens to itself, each other one is heard by the node before it.
                let other = max(0, node - 1)
                let listener = RedisUser(node: other, ports: user.ports, recorder: user.recorder, random: user.random)
                let ear = RedisLink(port: user.ports[other], waitSeconds: 2)
                user.work(name, pause: 40) { Writes.tell(user, listener, ear, channel: name) }
            }
        }
        return names
    }

    /// Starts the clients that share keys across all protocols, and returns their names.
    private func startMixedClients() throws -> [String] {
        let native = try self.cluster.makeClient()
        let ports = zip(self.cluster.redisPorts, self.cluster.httpPorts).map { (redis: $0, http: $1) }
        return (0..<Self.mixedClientCount).map { number in
            let name = "m\(number + 1)"
            let random = SeededRandom(seed: self.seed).split("mixed client", index: UInt64(number))
            Thread.detachNewThread { [recorder = self.recorder] in
                MixedClient(name: name, native: native, ports: ports, recorder: recorder, random: random).work()
                recorder.next("ended")
            }
            return name
        }
    }

    /// Starts the clients whose history is checked for linearizability, and returns their names.
    private func startRoamingClients() -> [String] {
        (0..<Self.roamingClientCount).map { number in
            let name = "c\(number + 1)"
            let random = SeededRandom(seed: self.seed).split("roaming client", index: UInt64(number))
            Thread.detachNewThread { [ports = self.cluster.redisPorts, recorder = self.recorder] in
                RoamingClient(name: name, node: number % ports.count, ports: ports, recorder: recorder, random: random)
                    .work()
                recorder.next("ended")
            }
            return name
        }
    }

    private func spawn(_ node: Int, _ number: Int, _ body: @escaping @Sendable (RedisUser) -> Void) {
        let random = SeededRandom(seed: self.seed).split("client", index: UInt64(number))
        Thread.detachNewThread { [ports = self.cluster.redisPorts, recorder = self.recorder] in
            body(RedisUser(node: node, ports: ports, recorder: recorder, random: random))
            recorder.next("ended")
        }
    }

    /// Waits until each client was served so many more times.
    private func serve(_ clients: [String], rounds: Int) async throws {
        var waiting = clients.map { (name: $0, goal: self.recorder.count($0) + rounds) }
        try await wait(Faults.patience, until: "all nodes are up, and serve \(waiting.map(\.name))") {
            waiting.removeAll { self.recorder.count($0.name) >= $0.goal }
            return waiting.isEmpty
        }
    }

    // MARK: - Faults

    /// Whether fallback nodes can take the place of a key's owners.
    private var hasFallbacks: Bool { !self.isStrict && self.cluster.addresses.count > 3 }

    /// Each kind once, however long that takes, and then any until the time is up.
    ///
    /// Without fallbacks, all guarantees hold throughout. With them, both sides of a partition can write, so the faults that
    /// allow this are kept for a second stage. A node joins at the end of the first stage.
    private func inflict(_ faults: inout Faults) async throws {
        let kinds = Faults.Kind.allCases.filter { $0 != .join && (self.hasCuts || !$0.isCut) }
            .filter { self.hasRollingRestarts || $0 != .roll }
            .filter { self.hasTakeovers || $0 != .takeover }
        let stages = self.hasFallbacks ? [kinds.filter { !$0.isWide }, kinds.filter(\.isWide)] : [kinds]
        let start = self.recorder.now
        for (stage, kinds) in stages.enumerated() {
            // A kill finds something only in the moment between two writes, so there are more of those.
            var deck = (kinds + Array(repeating: .kill, count: self.kills - 1)).shuffled(using: &faults.random)
            let end = start + self.seconds * 1_000_000 * (stage + 1) / stages.count
            while !deck.isEmpty || self.recorder.now < end {
                let kind = deck.popLast() ?? kinds[Int(faults.random.below(UInt64(kinds.count)))]
                try await self.inflict(kind, &faults)
            }
            if stage == 0, self.hasJoin { try await self.inflict(.join, &faults) }
        }
    }

    private func inflict(_ kind: Faults.Kind, _ faults: inout Faults) async throws {
        let hasFallbacks = self.hasFallbacks
        let began = self.recorder.now
        let name = try await faults.inflict(kind)
        let ended = self.recorder.now
        self.recorder.history.withLock { history in
            history.faults.append((name, began...ended))
            if hasFallbacks { history.freshUntil = min(history.freshUntil, began) }
            if hasFallbacks, kind.isWide { history.exclusiveUntil = min(history.exclusiveUntil, began) }
        }
        // A node refuses older ballots for up to 2 s after its start. The next fault comes within that time, or after it.
        try await Task.sleep(for: .milliseconds(faults.random.within(500...3_000)))
    }

    // MARK: - The end

    /// Reads every key once more, through all nodes.
    private func readBack() async throws {
        if self.recorder.history.withLock({ $0.freshUntil }) != Int.max {
            // What fallbacks have acknowledged is promised to a read only when its owners have it.
            try await wait(.seconds(600), every: .seconds(1), until: "all hints are handed over") {
                try await self.cluster.hintsPending() == 0
            }
            _ = try await self.cluster.repair()
        }
        let history = self.recorder.history.withLock { $0 }
        var reads: [@Sendable (RedisUser) -> [Event]] = []
        for events in history.byKey(.add, .write, .count, .swap) {
            let (verb, key, item) = (events[0].verb, events[0].key, events[0].item)
            reads.append { user in
                switch verb {
                case .add: [Members.read(key, user)]
                case .write: [Writes.look(key, count: item ?? 1, user)]
                default: [user.ask(verb == .count ? .total : .latest, key, nil, ["GET", key], RedisUser.value)]
                }
            }
        }
        for kind in Queues.Kind.allCases { reads.append { Queues.rests(kind, $0) } }
        reads.append { [Bank.audit($0, isLocked: true), Carousel.census($0, isLocked: true)] }
        let readers = 3 * self.cluster.addresses.count
        for reader in 0..<readers {
            self.spawn(reader / 3, reader) { [reads] user in
                for index in stride(from: reader, to: reads.count, by: readers) { Self.readFinally(reads[index], user) }
            }
        }
        try await wait(.seconds(600), until: "every key is read once more") {
            try demand(self.recorder.count("unread") == 0, "all nodes are up, and a key cannot be read")
            return self.recorder.count("read") == reads.count
        }
    }

    /// Reads the keys of the roaming clients through every node, including the one that joined.
    private func readStrictKeys() async throws {
        for node in self.cluster.addresses.indices {
            let client = RoamingClient(
                name: "final", node: node, ports: self.cluster.redisPorts, recorder: self.recorder,
                random: SeededRandom(seed: self.seed))
            for read in StrictRequest.finalReads {
                try await wait(Faults.patience, until: "\(self.cluster.name(node)) answers \(read.words)") {
                    client.perform(read)
                }
            }
        }
    }

    /// A read may time out on a busy machine, which says nothing about what is stored.
    static func readFinally(_ read: (RedisUser) -> [Event], _ user: RedisUser) {
        let deadline = ContinuousClock.now + Faults.patience
        while .now < deadline {
            let events = user.link.open() ? read(user) : []
            let isRead = !events.isEmpty && events.allSatisfy { $0.outcome == .done }
            for var event in events where isRead || event.oddity != nil {
                event.isFinal = isRead
                user.record(event)
            }
            if isRead {
                user.recorder.next("read")
                return
            }
            user.rest(100)
        }
        user.recorder.next("unread")
    }

    private func judge(_ history: History) throws {
        say("  faults: \(history.faults.map(\.name).joined(separator: ", "))")
        let verbs = Dictionary(grouping: history.events, by: \.verb)
        let figures = Event.Verb.allCases.map { verb in
            (
                verb,
                [.done, .refused, .unknown].map { outcome in verbs[verb, default: []].count { $0.outcome == outcome } }
            )
        }
        say("  done/refused/unknown: " + figures.map { "\($0) \($1[0])/\($1[1])/\($1[2])" }.joined(separator: ", "))
        let verdict = Verdict(history)
        let findings = self.isStrict ? self.recorder.operations.check() : []
        let failureCount = verdict.breaches.count + findings.count
        let directory = self.cluster.directory
        if self.isKept || failureCount > 0 {
            try history.text.write(toFile: directory + "/history.txt", atomically: false, encoding: .utf8)
            let operations = self.recorder.operations.text
            try operations.write(toFile: directory + "/operations.txt", atomically: false, encoding: .utf8)
        }
        let details = verdict.lines + findings.prefix(Self.shownFindingsMax).map { "  BROKEN: \($0)" }
        let summary = "\(failureCount) checks failed; seed \(self.seed), histories in \(directory)"
        try demand(failureCount == 0, ([summary] + details).joined(separator: "\n"))
        for (verb, counts) in figures { try demand(counts[0] > 0, "no '\(verb)' was acknowledged, so none was judged") }
    }
}
