import GyreBase
import GyreCausality
import GyreExecutor
import GyreMessages
import NIOCore

/// One `WAIT` or `WAITAOF`.
///
/// A write is on W owners when it is acknowledged. Further copies of a strict key are counted by reading it from more
/// owners, because such a read succeeds only when all of them store the same record.
final class Wait {
    static let commands: [Command] = [
        .client("wait", arity: 3, .noScript) { arguments, client in
            let replicas = Int(min(max(try arguments.integer(1), 0), Wait.replicasMax))
            try Wait.begin(arguments, client, copies: replicas == 0 ? 0 : replicas + 1) { .count(max(0, $0 - 1)) }
            return nil
        },
        .client("waitaof", arity: 4, .noScript) { arguments, client in
            let local = try arguments.integer(1)
            guard (0...1).contains(local) else {
                throw ReplyError("ERR value is out of range, value must between 0 and 1")
            }
            let replicas = try arguments.integer(2, atLeast: 0, or: "ERR value is out of range, must be positive")
            let needed = Int(replicas == 0 ? local : min(replicas, Wait.replicasMax) + 1)
            // Any of the copies may be on a node that does not sync its writes.
            let unsynced = client.service.sentinel.unsyncedCount
            try Wait.begin(arguments, client, copies: needed == 0 ? 0 : needed + unsynced) { copies in
                .array([.flag(copies > unsynced), .count(max(0, copies - unsynced - 1))])
            }
            return nil
        },
    ]

    /// More replicas than any cluster has.
    private static let replicasMax: Int64 = 1_000
    /// A longer timeout, about a hundred years, would overflow.
    private static let millisecondsMax: Int64 = 3_000_000_000_000
    /// The pause before the keys are read again after a failure.
    private static let retryInterval = TimeSpan.milliseconds(50)

    private let client: Client
    /// The number of copies that the command waits for.
    private var wanted: Int
    /// Nil if the command has no timeout.
    private let timeout: TimeSpan?
    private let reply: (Int) -> Reply
    /// The number of copies that each write is known to have.
    private var copies = 0
    private var done: ((Reply) -> Void)?
    private var cancelTimer: (() -> Void)?

    private init(_ client: Client, wanted: Int, timeout: TimeSpan?, reply: @escaping (Int) -> Reply) {
        self.client = client
        self.wanted = wanted
        self.timeout = timeout
        self.reply = reply
    }

    /// Blocks the client until its earlier writes have this many copies. `reply` receives the number that they have.
    private static func begin(_ arguments: Arguments, _ client: Client, copies: Int, reply: @escaping (Int) -> Reply)
        throws
    {
        let milliseconds = try arguments.integer(
            arguments.count - 1, atLeast: .min, or: "ERR timeout is not an integer or out of range")
        guard milliseconds >= 0 else { throw ReplyError("ERR timeout is negative") }
        guard let pending = client.admit(KeyAccess(.publish, []), .other, bytes: arguments.keptBytes, values: 0) else {
            return
        }
        let blocks = !client.isInExec
        let timeout: TimeSpan? = milliseconds == 0 ? nil : .milliseconds(min(milliseconds, Self.millisecondsMax))
        let wait = Wait(client, wanted: blocks ? copies : 0, timeout: timeout, reply: reply)
        let selected = client.state.bucket
        pending.isBlocking = blocks
        if blocks { client.isPaused = true }
        client.schedule(
            pending,
            .job { done in
                wait.done = { reply in
                    if blocks {
                        client.isPaused = false
                        client.written.hasUnknownOutcome = false
                    }
                    done(reply)
                }
                client.service.ask(.admin(.bucketList)) { response in
                    guard case .buckets(let report) = response else { return wait.end(Reply(Failure(response))) }
                    wait.start(by: report, selected: selected)
                }
            })
    }

    private func start(by report: BucketReport, selected: ByteBuffer) {
        let written = self.client.written
        self.copies = written.hasUnknownOutcome ? 0 : written.acknowledgedCopies(by: report, selected: selected)
        guard self.copies < self.wanted else { return self.end() }
        guard !written.hasUnknownOutcome else {
            return self.end(.error("ERR cannot wait for the copies of a write whose outcome is unknown"))
        }
        let owners = Int(report.replicas)
        guard self.wanted <= owners || self.timeout != nil else {
            return self.end(
                .error("ERR this command would wait forever, because each key has only \(owners) copies; ask for fewer")
            )
        }
        self.wanted = min(self.wanted, owners)
        guard self.copies < self.wanted else { return self.end() }
        let host = self.client.service.host
        let names = written.names
        guard self.wanted <= written.countableCopies, names.allSatisfy({ host.usesBallots(in: $0.bucket) }) else {
            return self.refuse(
                because: "this connection has flushed a database, written too many keys without WAIT, "
                    + "or written in available mode")
        }
        self.cancelTimer = self.timeout.map { host.schedule(after: $0) { self.end() } }
        self.countNextCopy(of: names)
    }

    /// Reads the keys from one more owner than is known to store them, until that has succeeded for each key.
    private func countNextCopy(of names: [ObjectName]) {
        let reads = QuorumSize.count(UInt8(self.copies + 1))
        var lacking = Set(names)
        Fanout.run(names.count) { place, fanout in
            self.read(names[place], from: reads) { isCounted in
                if isCounted { lacking.remove(names[place]) } else { fanout.stop() }
                if self.done == nil { fanout.stop() }
                fanout.end()
            }
        } finish: {
            guard self.done != nil else { return }
            guard lacking.isEmpty else { return self.retry(names.filter(lacking.contains)) }
            self.copies += 1
            guard self.copies == self.wanted else { return self.countNextCopy(of: self.client.written.names) }
            self.client.written.forgetNames(copies: self.copies)
            self.end()
        }
    }

    /// Reads one key, and passes whether that succeeded to `then`. A long list ends the command with an error, because
    /// its segments are not strict keys, so that a read proves nothing about their copies.
    private func read(_ name: ObjectName, from reads: QuorumSize, then: @escaping (Bool) -> Void) {
        let service = self.client.service
        service.ask(.get(GetRequest(name: name, reads: reads, headOnly: true))) { response in
            // A failure needs no handling, because the caller repeats the read.
            let head = try? KeyState(response, name, at: service.host.clusterTime, isHead: true)
            guard head?.kind == .list else { return then(head != nil) }
            service.executor.read(name, headOnly: false) { result in
                guard case .success(var key) = result else { return then(false) }
                if (try? key.list())?.isLong == true { self.refuse(because: "this connection has written a long list") }
                then(true)
            }
        }
    }

    private func refuse(because reason: String) {
        self.end(
            .error(
                "ERR cannot count more than \(self.copies) copies, because \(reason); "
                    + "set the bucket property w=all to make every write wait for all copies"))
    }

    private func retry(_ names: [ObjectName]) {
        let host = self.client.service.host
        guard !self.client.hasLeft, !host.isStopping else { return self.end() }
        host.schedule(after: Self.retryInterval) { if self.done != nil { self.countNextCopy(of: names) } }
    }

    private func end(_ error: Reply? = nil) {
        self.cancelTimer.take()?()
        self.done.take()?(error ?? self.reply(self.copies))
    }
}
