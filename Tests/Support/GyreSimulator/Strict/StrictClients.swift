import GyreBase
import GyreCausality
import GyreHistory
import GyreMessages
import GyreRedis
import NIOCore

/// The Redis clients of `--workload strict`. Each sends one request after another, through any node.
final class StrictClients {
    /// A request that has not been answered.
    private struct Pending {
        let node: Int
        let incarnation: UInt64
        let operation: Int
    }

    /// How long a client waits for a reply before it sends its next request. The earlier request can still be answered.
    private static let timeout = TimeSpan.milliseconds(400)
    /// The maximum number of operations in progress on one group of keys, because the checker's work grows
    /// exponentially with that number. At most half of them may use the same node.
    private static let pendingMax = 8

    private unowned let world: SimWorld
    private var random: SeededRandom
    let groups: [[StrictKey]]
    var history: StrictHistory
    /// Whether an error reply is a violation.
    var expectsSuccess = false
    /// Whether the database is strict. Until it is, a transaction may run key by key, and any reply is accepted.
    var isStrict = true
    /// Sends pipelines alongside the clients, once the strict guarantee is in force.
    var pipelineOrder: PipelineOrder?
    /// Changes a large hash alongside the clients, once the strict guarantee is in force.
    var largeHash: LargeHash?
    /// Uses keys with short TTLs alongside the clients, once the strict guarantee is in force.
    var leases: Leases?
    /// Whether the clients also use the string of `BitmapHistory`.
    var usesBitmap = false
    /// The index of the key group that gets most requests until `focusEnds`. This causes contention, and leaves the
    /// other keys idle long enough for their tombstones to be collected.
    private var focus = 0
    private var focusEnds = Instant.start
    /// Counts each client's requests, so that only the reply or timeout of its latest request wakes it.
    private var turns: [Int]
    private var valueCount = 0
    private var pending: [Pending] = []

    init(_ world: SimWorld, plan: StrictPlan, random: SeededRandom) {
        self.world = world
        self.random = random
        self.groups = plan.groups
        self.history = StrictHistory(clocksAgree: world.plan.hasTimelyBallots)
        self.turns = Array(repeating: 0, count: plan.clientCount)
    }

    var keys: [StrictKey] { self.groups.flatMap(\.self) }

    /// The first request that is still unanswered although its node has not stopped since.
    var unanswered: HistoryOperation? {
        self.pending.first(where: self.canBeAnswered).map { self.history.operations[$0.operation] }
    }

    private var now: Instant { self.world.queue.now }

    /// Starts the clients. They run until the world stops serving.
    func start() {
        for client in self.turns.indices { self.wake(client, after: self.drawPause()) }
    }

    /// Sends the next request of a client.
    func onWake(_ client: Int, turn: Int) {
        guard self.world.isServing, self.turns[client] == turn else { return }
        self.pipelineOrder?.sendIfDue()
        self.largeHash?.sendIfDue()
        self.leases?.sendIfDue()
        if self.usesBitmap { self.world.useBitmapIfDue() }
        self.turns[client] += 1
        let group = self.drawGroup()
        guard let host = self.drawHost(for: group) else { return self.wake(client, after: .milliseconds(50)) }
        self.wake(client, after: Self.timeout)
        self.send(from: client, on: group, to: host) {
            guard self.turns[client] == turn + 1 else { return }
            self.turns[client] += 1
            self.wake(client, after: self.drawPause())
        }
        self.world.strikeDuringRequest(at: host.index)
    }

    /// Reads the whole value of a key.
    func read(_ key: StrictKey, at host: SimRedisHost) {
        self.pipeline([key.read], as: "reader at node \(host.index)", at: host) {}
    }

    private func wake(_ client: Int, after span: TimeSpan) {
        self.world.queue.schedule(.strictClient(client, turn: self.turns[client]), after: span)
    }

    private func drawPause() -> TimeSpan {
        TimeSpan(nanoseconds: self.random.within(1_000...2 * self.world.plan.thinkTime.nanoseconds))
    }

    private func drawGroup() -> [StrictKey] {
        if self.now >= self.focusEnds {
            self.focus = Int(self.random.below(UInt64(self.groups.count)))
            self.focusEnds = self.now.advanced(by: .milliseconds(self.random.within(200...3_000)))
        }
        let isFocused = self.random.chance(29, in: 30)
        let group = self.groups[isFocused ? self.focus : Int(self.random.below(UInt64(self.groups.count)))]
        guard group[0].kind == .mixedQuorums else { return group }
        // Only the last writes of a `mixedQuorums` key are checked, so the clients move to the next key every 100 ms.
        return [group[Int(self.now.nanoseconds / 100_000_000) % group.count]]
    }

    private func drawHost(for group: [StrictKey]) -> SimRedisHost? {
        self.pending.removeAll { !self.canBeAnswered($0) }
        let rivals = self.pending.filter { request in
            group.contains { $0.text == self.history.operations[request.operation].commands[0].key }
        }
        guard rivals.count < Self.pendingMax else { return nil }
        let hosts = self.world.members.compactMap { $0.incarnation?.redis }.filter { host in
            host.servesClients && rivals.count { $0.node == host.index } < Self.pendingMax / 2
        }
        return hosts.randomElement(using: &self.random)
    }

    private func canBeAnswered(_ request: Pending) -> Bool {
        let machine = self.world.nodes[request.node]
        return machine.incarnation != nil && machine.incarnationNumber == request.incarnation
    }

    private func drawCommand(on key: StrictKey) -> StrictCommand {
        self.valueCount += 1
        let expiry = SimNode.trueTime(at: ExpiryPeriod.end(around: self.now))
        return key.drawCommand(number: self.valueCount, expiry: expiry, &self.random)
    }

    // MARK: - Requests

    private func send(from client: Int, on group: [StrictKey], to host: SimRedisHost, then: @escaping () -> Void) {
        let name = "client \(client) at node \(host.index)"
        let keys = Array(group.shuffled(using: &self.random).prefix(Int(self.random.within(2...3))))
        // A transaction on a group of one key sends two commands for that key.
        let commands = (keys.count > 1 ? keys : keys + keys).map(self.drawCommand)
        let key = keys[0]
        var form = self.random.below(keys.count > 1 ? 14 : 28)
        if key.kind == .mixedQuorums { form = 3 + form % 4 }
        if key.kind == .plain { return self.pipeline([commands[0]], as: name, at: host, then: then) }
        switch form {
        case 0:
            self.transact(commands, requiring: nil, as: name, on: host.connect(), at: host, then: then)
        case 1:
            let declared = keys.prefix(Int(self.random.within(0...Int64(keys.count))))
            self.runScript(commands, declaring: declared.map(\.text), as: name, at: host, then: then)
        case 2 where key.kind != .expiring:
            self.watch(key, before: commands, as: name, at: host, then: then)
        case 3:
            self.pipeline(commands + [self.drawCommand(on: key)], as: name, at: host, then: then)
        case 4 where key.kind != .expiring:
            host.connect().send([key.touch]) { replies throws(Violation) in
                try self.checkSuccess(replies[0], of: key.touch)
                then()
            }
        case 5 where key.kind == .register || key.kind == .mixedQuorums:
            self.put(key, as: name, at: host, then: then)
        case 6...9 where keys.count > 1 && key.kind == .register:
            self.useSeveralStrings(keys, as: name, at: host, then: then)
        case 10 where keys.count > 1:
            self.pipeline(keys.map(\.read), as: name, at: host, then: then)
        default:
            self.pipeline([commands[0]], as: name, at: host, then: then)
        }
    }

    /// Sends commands in one pipeline, and records each as a separate operation that follows the previous one.
    func pipeline(
        _ commands: [StrictCommand], as client: String, at host: SimRedisHost, then: @escaping () -> Void
    ) {
        let operations = commands.map { self.begin([$0.meaning], as: client, at: host) }
        if operations.count > 1 { self.history.notePipeline(of: operations) }
        host.connect().send(commands.map(\.line)) { replies throws(Violation) in
            for (index, command) in commands.enumerated() {
                let isPlainSet = if case .set = command.meaning.action { true } else { false }
                try self.finish(operations[index], replies[index], isLocked: !isPlainSet) { [$0] }
            }
            then()
        }
    }

    func transact(
        _ commands: [StrictCommand], requiring watched: HistoryCommand?, as client: String,
        on connection: SimConnection, at host: SimRedisHost, then: @escaping () -> Void
    ) {
        let conditions = watched.map { [$0] } ?? []
        let operation = self.begin(conditions + commands.map(\.meaning), as: client, at: host)
        connection.send(["MULTI"] + commands.map(\.line) + ["EXEC"]) { replies throws(Violation) in
            let reply = replies[commands.count + 1]
            if watched != nil, reply == .nullArray {
                self.history.end(operation, .failed, at: self.now)
                self.noteEnd(of: operation)
            } else {
                try self.finish(operation, reply, isLocked: true) { conditions.map { _ in .ok } + ($0.items ?? [$0]) }
            }
            then()
        }
    }

    private func runScript(
        _ commands: [StrictCommand], declaring keys: [String], as client: String, at host: SimRedisHost,
        then: @escaping () -> Void
    ) {
        // A slow script has to renew its locks.
        let sleep = !self.expectsSuccess && self.random.chance(1, in: 60) ? 2_500 : 1
        let source = (commands.map(\.line) + ["SLEEP \(sleep)"]).joined(separator: ";")
        let operation = self.begin(commands.map(\.meaning), as: client, at: host)
        host.connect().send(["EVAL \"\(source)\" \(keys.count) \(keys.joined(separator: " "))"]) {
            replies throws(Violation) in
            try self.finish(operation, replies[0], isLocked: true) { $0.items ?? [$0] }
            then()
        }
    }

    /// Watches and reads a key, and then runs a transaction that depends on the value.
    private func watch(
        _ key: StrictKey, before commands: [StrictCommand], as client: String, at host: SimRedisHost,
        then: @escaping () -> Void
    ) {
        let connection = host.connect()
        let read = self.begin([key.read.meaning], as: client, at: host)
        connection.ask(["WATCH \(key.text)", key.read.line]) { replies throws(Violation) in
            try self.checkSuccess(replies[0], of: "WATCH \(key.text)")
            try self.finish(read, replies[1], isLocked: false) { [$0] }
            guard replies[0] == .ok, let result = self.history.operations[read].results?.first else {
                connection.close()
                return then()
            }
            let condition = HistoryCommand(key.text, .require(result.value))
            self.transact(commands, requiring: condition, as: client, on: connection, at: host, then: then)
        }
    }

    /// Sends `MGET` or `MSET`.
    private func useSeveralStrings(
        _ keys: [StrictKey], as client: String, at host: SimRedisHost, then: @escaping () -> Void
    ) {
        self.valueCount += 1
        let value = "v\(self.valueCount)"
        let isRead = self.random.chance(3, in: 5)
        let line = keys.reduce(isRead ? "MGET" : "MSET") { "\($0) \($1.text)" + (isRead ? "" : " \(value)") }
        let commands = keys.map { HistoryCommand($0.text, isRead ? .get : .set(value)) }
        let operation = self.begin(commands, as: client, at: host)
        host.connect().send([line]) { replies throws(Violation) in
            try self.finish(operation, replies[0], isLocked: true) { reply in reply.items ?? keys.map { _ in reply } }
            then()
        }
    }

    /// Sends a `PutRequest` directly to the node, as the HTTP API and the Swift client do.
    func put(_ key: StrictKey, as client: String, at host: SimRedisHost, then: @escaping () -> Void) {
        self.valueCount += 1
        let value = "v\(self.valueCount)"
        let ifAbsent = key.kind == .register && self.random.chance(1, in: 2)
        let command = HistoryCommand(key.text, ifAbsent ? .setIfAbsent(value) : .set(value))
        let operation = self.begin([command], as: "native \(client)", at: host)
        let request = PutRequest(
            id: RequestID(client: 1, sequence: UInt64(self.valueCount)), name: key.name, seen: .overwrite,
            value: ByteBuffer(string: value), ifAbsent: ifAbsent, writes: key.kind == .mixedQuorums ? .one : .standard)
        host.ask(.put(request), timeout: .seconds(3)) { response in
            let reply: Reply =
                switch response {
                case .stored: .ok
                case .failed(.exists): .null
                case .failed(let failure): Reply(failure)
                default: Reply(Failure.unexpectedResponse)
                }
            host.later { () throws(Violation) in
                try self.finish(operation, reply, isLocked: ifAbsent) { [$0] }
                then()
            }
        }
    }

    // MARK: - Recording

    private func begin(_ commands: [HistoryCommand], as client: String, at host: SimRedisHost) -> Int {
        let process = self.world.nodes[host.index].process
        let operation = self.history.begin(commands, by: client, through: process, at: self.now)
        self.pending.append(
            Pending(node: host.index, incarnation: self.world.nodes[host.index].incarnationNumber, operation: operation)
        )
        self.world.trace?.onOperation(self.history.operations[operation], hasEnded: false)
        return operation
    }

    /// Records the reply to an operation. `split` returns the reply to each of its commands.
    private func finish(
        _ operation: Int, _ reply: Reply, isLocked: Bool, split: (Reply) -> [Reply]
    ) throws(Violation) {
        // A `SET` of a `mixedQuorums` key may end with an unknown outcome even without faults, because a write with W =
        // 1 can deliver its dot before its record arrives.
        let key = self.history.operations[operation].commands[0].key
        if !self.groups.contains(where: { $0[0].kind == .mixedQuorums && $0.contains { $0.text == key } }) {
            for part in reply.items ?? [reply] {
                try self.checkSuccess(part, of: "\(self.history.operations[operation])")
            }
        }
        do {
            if reply.code == nil {
                try self.history.complete(operation, with: split(reply), at: self.now)
            } else {
                try self.history.fail(operation, with: reply, isLocked: isLocked, at: self.now)
            }
        } catch {
            if self.isStrict { throw error }
        }
        self.noteEnd(of: operation)
    }

    private func noteEnd(of operation: Int) {
        self.pending.removeAll { $0.operation == operation }
        self.world.hash.record(UInt64(operation))
        self.world.trace?.onOperation(self.history.operations[operation], hasEnded: true)
    }

    private func checkSuccess(_ reply: Reply, of request: @autoclosure () -> String) throws(Violation) {
        // Ignore errors in runs with an injected bug, so that the linearizability check must catch the bug.
        guard self.expectsSuccess, self.world.options.plantedBug == nil, case .error(let text) = reply else { return }
        // The smallest lease block is a fault of its own: a burst of writes can use it up during one sync.
        if self.world.plan.leaseBlock == 16, reply.code == "OVERLOADED" { return }
        throw Violation("availability", "\(request()) failed at \(self.now) although there is no fault: \(text)")
    }
}
