import GyreBase

/// Counts the messages between nodes that each kind of command causes, and compares them with budgets.
package final class MessageTrial {
    /// The cluster sizes that the trial supports. Each key has three owners.
    package static let nodesRange = 3...SimulationOptions.nodesRange.upperBound

    /// The maximum number of messages in clusters of up to 6, up to 24, and more than 24 nodes.
    private struct Budget {
        let small: Int
        let medium: Int
        let large: Int
        /// The extra messages allowed for each node above six. Clusters of up to nine nodes broadcast some messages.
        var perBroadcastNode: Int?

        func limit(nodes: Int) -> Int {
            if let extra = self.perBroadcastNode, (7...9).contains(nodes) { return self.small + extra * (nodes - 6) }
            return nodes <= 6 ? self.small : nodes <= 24 ? self.medium : self.large
        }
    }

    private static let transactionBudget = Budget(small: 48, medium: 58, large: 60)

    /// How many times each command is sent.
    private static let repetitions = 48
    /// How long after its reply a command may still cause messages.
    private static let settleSeconds = 2
    /// How many jobs are pushed to blocked clients.
    private static let jobCount = 12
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
            try trial.countScripts()
            try trial.countDeletes()
            try trial.countQueues()
            try trial.countSubscriptions()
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
        try self.count("MULTI, two keys", Self.transactionBudget) {
            try self.ask(["MULTI", "INCR c:\($0)", "INCR d:\($0)", "EXEC"], at: $0, expecting: "*2 :1 :1")
        }
    }

    /// Counts the messages that scripts cause. A node rereads a cached script once in each second in which it runs the
    /// script. Those reads have their own budget.
    private func countScripts() throws {
        // The first use on each node stores the script.
        for node in 0..<self.nodeCount {
            try self.ask(["\(TrialCommand.script) first:\(node) second:\(node)"], at: node, expecting: "*2 :1 :1")
        }
        var secondEnds = [Instant](repeating: .start, count: self.nodeCount)
        var secondsOfUse = 0
        let tally = try self.count("script, two keys", Self.transactionBudget) { number in
            if self.cluster.now >= secondEnds[number % self.nodeCount] {
                secondEnds[number % self.nodeCount] = self.cluster.now.advanced(by: .seconds(1))
                secondsOfUse += 1
            }
            try self.ask(["\(TrialCommand.script) a:\(number) b:\(number)"], at: number, expecting: "*2 :1 :1")
        }
        self.record(
            "script cache, per node and second of use", tally.share(of: [.scriptCache], per: secondsOfUse),
            Budget(small: 4, medium: 4, large: 4))
    }

    /// Counts the messages that deletes cause. A round of tombstone collection sends a message between each pair of
    /// nodes, so the budget is per node and second.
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

    private func countQueues() throws {
        try self.count("XADD", Budget(small: 19, medium: 22, large: 22, perBroadcastNode: 2)) {
            try self.ask(["XADD stream:\($0) 1-1 field value"], at: $0, expecting: "1-1")
        }
        let budget = Budget(small: 60, medium: 65, large: 65, perBroadcastNode: 5)
        try self.count("LPUSH and blocked BRPOP", budget, times: Self.jobCount) { number in
            let waiter = self.cluster.connect((number + 1) % self.nodeCount)
            defer { waiter.close() }
            waiter.send(["BRPOP queue:\(number) 0"])
            try self.cluster.wait(.milliseconds(100))
            try self.ask(["LPUSH queue:\(number) job"], at: number, expecting: ":1")
            try self.ask([], on: waiter, expecting: "$3 job")
        }
        try self.countSharedQueue()
    }

    /// Every node has a worker that waits for the same list, and waits again after each job. The count ends before
    /// the workers' periodic recheck, which is a cost per worker and not per job.
    private func countSharedQueue() throws {
        let workers = (0..<self.nodeCount).map(self.cluster.connect)
        defer { for worker in workers { worker.close() } }
        for worker in workers {
            worker.send(["BRPOP shared 0"])
            try self.cluster.pass(.milliseconds(10))
        }
        // A broadcast wakes a worker on every node, and each of them locks and reads the list.
        let budget = Budget(small: 220, medium: 60, large: 60, perBroadcastNode: 65)
        try self.count("LPUSH and a blocked BRPOP on every node", budget, times: Self.jobCount) { number in
            try self.ask(["LPUSH shared job"], at: number * 7, expecting: ":1")
            try self.cluster.pass(.milliseconds(50))
            let served = workers.filter { $0.replyCount > 0 }
            guard served.count == 1 else {
                throw Violation("availability", "\(served.count) workers have a reply 50 ms after the push of one job")
            }
            try self.ask([], on: served[0], expecting: "$3 job")
            served[0].send(["BRPOP shared 0"])
            try self.cluster.pass(.milliseconds(50))
        }
    }

    private func countSubscriptions() throws {
        let subscriber = self.cluster.connect(1)
        defer { subscriber.close() }
        try self.ask(["SUBSCRIBE news"], on: subscriber, expecting: ":1")
        try self.count("PUBLISH, one subscriber", Budget(small: 1, medium: 1, large: 1)) { number in
            try self.ask(["PUBLISH news text"], at: number, expecting: ":1")
            try self.cluster.wait(.milliseconds(10))
            try self.ask([], on: subscriber, expecting: "$4 text")
        }
        // Each peer receives the subscription and acknowledges it.
        let roundTrips = 2 * (self.nodeCount - 1)
        try self.count("first SUBSCRIBE", Budget(small: roundTrips, medium: roundTrips, large: roundTrips), times: 4) {
            try self.ask(["SUBSCRIBE channel:\($0)"], on: subscriber, expecting: ":\($0 + 2)")
            try self.cluster.wait(.milliseconds(250))
        }
    }

    private func countIdle() throws {
        let seconds = 5
        for node in 0..<self.nodeCount { self.cluster.beginSentinel(node) }
        // Wait first, because the nodes' Sentinel announcements change until they have served for three seconds.
        try self.pass(seconds: 3 + Self.settleSeconds)
        let tally = try self.tally { try self.pass(seconds: seconds) }
        self.record(
            "idle node, per second", tally.share(of: MessageTally.Purpose.allCases, per: self.nodeCount * seconds),
            Budget(small: 40, medium: 15, large: 15, perBroadcastNode: 6))
    }

    // MARK: - Counting

    /// Runs `command` `times` times, and reports the mean number of messages, excluding those that idle nodes also
    /// send. Returns the tally of all repetitions.
    @discardableResult
    private func count(
        _ name: String, _ budget: Budget, times: Int = MessageTrial.repetitions, command: (Int) throws -> Void
    ) throws -> MessageTally {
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
        return tally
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
        try self.cluster.pass(.seconds(Int64(seconds)))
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
