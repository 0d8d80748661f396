import GyreBase

/// Counts the messages between nodes that each kind of command causes, and compares them with budgets.
package final class MessageTrial {
    /// The cluster sizes. Each key has three owners.
    package static let nodesRange = 3...SimulationOptions.nodesRange.upperBound

    /// The most messages in clusters of up to 6, up to 24, and more nodes.
    private struct Budget {
        let small: Int
        let medium: Int
        let large: Int

        func limit(nodes: Int) -> Int { nodes <= 6 ? self.small : nodes <= 24 ? self.medium : self.large }
    }

    /// How often each command is sent.
    private static let repetitions = 48
    /// How long after its reply a command may still cause messages.
    private static let settleSeconds = 2
    private static let deletesPerSecond = 10

    private let cluster: RedisCluster
    private let nodeCount: Int
    private var report = TrialReport()

    private init(nodes: Int, seed: UInt64) throws {
        self.cluster = try RedisCluster.withServerDefaults(nodes: nodes, isStrict: false, seed: seed)
        self.nodeCount = nodes
    }

    /// Runs the trial on a cluster whose size is in `nodesRange`.
    package static func run(nodes: Int, seed: UInt64) -> TrialReport {
        precondition(Self.nodesRange.contains(nodes))
        do {
            let trial = try MessageTrial(nodes: nodes, seed: seed)
            try trial.countKeyCommands()
            try trial.countDeletes()
            try trial.countBroadcasts()
            try trial.countIdle()
            return trial.report
        } catch {
            return TrialReport(failures: ["\(error)"])
        }
    }

    private func countKeyCommands() throws {
        try self.ask(["SET only value"], at: 0, expecting: "+OK")
        try self.count("KEYS, one key", Budget(small: 25, medium: 60, large: 215), times: 4) {
            try self.ask(["KEYS *"], at: $0, expecting: "*1 $4 only")
        }
        try self.count("SET", Budget(small: 6, medium: 6, large: 6)) {
            try self.ask(["SET string:\($0) value"], at: $0, expecting: "+OK")
        }
        try self.count("GET", Budget(small: 4, medium: 4, large: 4)) {
            try self.ask(["GET string:\($0)"], at: $0 + 1, expecting: "$5 value")
        }
        try self.count("INCR", Budget(small: 16, medium: 18, large: 18)) {
            try self.ask(["INCR counter:\($0)"], at: $0, expecting: ":1")
        }
        let transaction = Budget(small: 48, medium: 58, large: 60)
        // A node stores a new script, and reads it again once per second of use. Using one node amortizes both.
        try self.ask(["\(TrialCommand.script) first second"], at: 0, expecting: "*2 :1 :1")
        try self.count("script, two keys", transaction) {
            try self.ask(["\(TrialCommand.script) a:\($0) b:\($0)"], at: 0, expecting: "*2 :1 :1")
        }
        try self.count("MULTI, two keys", transaction) {
            try self.ask(["MULTI", "INCR c:\($0)", "INCR d:\($0)", "EXEC"], at: $0, expecting: "*2 :1 :1")
        }
    }

    /// A round of garbage collection has a message for each pair of nodes, so the budget is for each node and second.
    private func countDeletes() throws {
        let seconds = max(20, self.nodeCount)
        let deletes = seconds * Self.deletesPerSecond
        for number in 0..<deletes { try self.ask(["SET doomed:\(number) value"], at: number, expecting: "+OK") }
        let start = self.cluster.now
        let tally = try self.tally {
            for number in 0..<deletes {
                try self.ask(["DEL doomed:\(number)"], at: number, expecting: ":1")
                let elapsed = TimeSpan.seconds(Int64(number + 1)) / Int64(Self.deletesPerSecond)
                try self.cluster.world.run(to: start.advanced(by: elapsed))
            }
        }
        self.record(
            "DEL, \(Self.deletesPerSecond) per second",
            tally.share(of: MessageTally.Purpose.ofCommands + [.tombstones], per: deletes), nil)
        self.record(
            "garbage collection meanwhile, per node and second",
            tally.share(of: [.tombstones], per: self.nodeCount * seconds), Budget(small: 4, medium: 4, large: 4))
        if self.cluster.world.marks[.tombstoneCollected] == nil {
            self.report.failures.append("no tombstone was garbage-collected in \(seconds) s")
        }
    }

    /// These commands send messages to every node, and have no budget.
    private func countBroadcasts() throws {
        try self.count("XADD", nil) { try self.ask(["XADD stream:\($0) 1-1 field value"], at: $0, expecting: "1-1") }
        try self.count("LPUSH and blocked BRPOP", nil, times: 12) { number in
            let waiter = self.cluster.connect((number + 1) % self.nodeCount)
            defer { waiter.close() }
            waiter.send(["BRPOP queue:\(number) 0"])
            try self.cluster.wait(.milliseconds(100))
            try self.ask(["LPUSH queue:\(number) job"], at: number, expecting: ":1")
            try self.ask([], on: waiter, expecting: "$3 job")
        }
        let subscriber = self.cluster.connect(1)
        defer { subscriber.close() }
        try self.ask(["SUBSCRIBE news"], on: subscriber, expecting: ":1")
        try self.count("PUBLISH, one subscriber", nil) { _ in
            try self.ask(["PUBLISH news text"], at: 0, expecting: "")
            try self.cluster.wait(.milliseconds(10))
            try self.ask([], on: subscriber, expecting: "$4 text")
        }
        try self.count("first SUBSCRIBE", nil, times: 4) {
            try self.ask(["SUBSCRIBE channel:\($0)"], on: subscriber, expecting: ":\($0 + 2)")
            try self.cluster.wait(.milliseconds(250))
        }
    }

    private func countIdle() throws {
        let seconds = 5
        for node in 0..<self.nodeCount { self.cluster.beginSentinel(node) }
        try self.pass(seconds: Self.settleSeconds)
        let tally = try self.tally { try self.pass(seconds: seconds) }
        self.record(
            "idle node, per second", tally.share(of: MessageTally.Purpose.allCases, per: self.nodeCount * seconds), nil)
    }

    // MARK: - Counting

    /// Records the mean number of messages of `command`, without those that the nodes also send while they are idle.
    private func count(
        _ name: String, _ budget: Budget?, times: Int = MessageTrial.repetitions, command: (Int) throws -> Void
    ) throws {
        try self.pass(seconds: 1)
        let idleSecond = try self.tally { try self.pass(seconds: 1) }
        let start = self.cluster.now
        var seconds = 0
        var tally = try self.tally {
            for number in 0..<times { try command(number) }
            seconds = Int(self.cluster.now.since(start).seconds.rounded(.up)) + Self.settleSeconds
            try self.cluster.world.run(to: start.advanced(by: .seconds(Int64(seconds))))
        }
        tally.subtract(idleSecond.share(of: [.publish], per: 1), times: Double(seconds))
        self.record(name, tally.share(of: MessageTally.Purpose.ofCommands, per: times), budget)
    }

    private func tally(during body: () throws -> Void) throws -> MessageTally {
        self.cluster.world.tally = MessageTally()
        try body()
        return self.cluster.world.tally.take() ?? MessageTally()
    }

    private func record(_ name: String, _ tally: MessageTally, _ budget: Budget?) {
        let limit = budget?.limit(nodes: self.nodeCount)
        let line = "\(name): \(TrialReport.text(tally.total)) messages (\(tally.details))"
        self.report.lines.append(line + (limit.map { ", budget \($0)" } ?? ""))
        // The mean is rounded, because an occasional slow disk read makes the coordinator query another replica.
        guard let limit, Int(tally.total.rounded()) > limit else { return }
        self.report.failures.append("\(line) exceeds the budget of \(limit)")
    }

    private func pass(seconds: Int) throws {
        try self.cluster.world.run(to: self.cluster.now.advanced(by: .seconds(Int64(seconds))))
    }

    private func ask(_ commands: [String], at number: Int, expecting ending: String) throws {
        let connection = self.cluster.connect(number % self.nodeCount)
        defer { connection.close() }
        try self.ask(commands, on: connection, expecting: ending)
    }

    private func ask(_ commands: [String], on connection: SimConnection, expecting ending: String) throws {
        let reply = try self.cluster.ask(connection, commands)
        guard reply.hasSuffix(ending), !reply.hasPrefix("-") else {
            throw Violation("availability", "the reply to \(commands) is '\(reply)', and must end in '\(ending)'")
        }
    }
}
