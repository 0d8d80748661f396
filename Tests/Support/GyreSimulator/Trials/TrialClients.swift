import GyreBase
import GyreRedis

/// A kind of command whose latency a trial measures.
enum TrialCommand: String, Sendable {
    case get = "GET"
    case set = "SET"
    case increment = "INCR"
    /// A script that increments two keys in one transaction.
    case transaction = "transaction"
    case multipleSet = "MSET"

    /// The `EVAL` command for `transaction`, to which two keys are appended. The script never varies, because the
    /// cluster stores every distinct script.
    static let script = "EVAL \"INCR KEYS[1];INCR KEYS[2]\" 2"
    /// How many keys of each kind the clients use.
    private static let keyCount: UInt64 = 1_000

    func drawLine(_ random: inout SeededRandom) -> String {
        let first = random.below(Self.keyCount)
        let second = random.below(Self.keyCount)
        return switch self {
        case .get: "GET string:\(first)"
        case .set: "SET string:\(first) \(second)"
        case .increment: "INCR counter:\(first)"
        case .transaction: "\(Self.script) left:\(first) right:\(second)"
        case .multipleSet: "MSET left:\(first) 1 right:\(second) 1"
        }
    }
}

/// Open-loop Redis clients: each command has its own connection, and does not wait for earlier replies.
final class TrialClients {
    /// One command and its outcome.
    struct Sample {
        let command: TrialCommand
        let line: String
        let node: Int
        let sentAt: Instant
        /// Nil until the reply has arrived.
        var latency: TimeSpan?
        var error: String?

        /// The error reply, or a note that there was no reply; nil after a success.
        var failure: String? { self.latency == nil ? "no reply" : self.error }

        /// Whether this command was refused without running, after it had waited on its node for the identical command
        /// `earlier`.
        func wasRefused(behind earlier: Sample) -> Bool {
            guard self.node == earlier.node, self.line == earlier.line, let wait = earlier.latency else { return false }
            guard (earlier.sentAt...earlier.sentAt.advanced(by: wait)).contains(self.sentAt) else { return false }
            return self.error?.hasPrefix("UNAVAILABLE this command was not run") ?? false
        }
    }

    private let cluster: RedisCluster
    private let commands: [TrialCommand]
    private let nodeCount: Int
    private var random: SeededRandom
    private(set) var samples: [Sample] = []
    private(set) var pendingCount = 0

    /// Clients of the first `nodeCount` nodes.
    init(_ cluster: RedisCluster, commands: [TrialCommand], nodeCount: Int, random: SeededRandom) {
        self.cluster = cluster
        self.commands = commands
        self.nodeCount = nodeCount
        self.random = random
    }

    /// Sends one command, and then advances the clock by a random time. On average, each kind of command is sent
    /// `perSecond` times a second.
    func step(perSecond: Int) throws(Violation) {
        let number = self.samples.count
        let command = self.commands[number % self.commands.count]
        let line = command.drawLine(&self.random)
        let node = Int(self.random.below(UInt64(self.nodeCount)))
        let sentAt = self.cluster.now
        self.samples.append(Sample(command: command, line: line, node: node, sentAt: sentAt))
        self.pendingCount += 1
        self.cluster.connect(node).send([line]) { [unowned self] replies in
            self.pendingCount -= 1
            self.samples[number].latency = self.cluster.now.since(sentAt)
            for case .error(let text) in replies[0].items ?? replies { self.samples[number].error = text }
        }
        let mean = TimeSpan.seconds(1) / Int64(perSecond * self.commands.count)
        let gap = TimeSpan(nanoseconds: self.random.within(0...2 * mean.nanoseconds))
        try self.cluster.world.run(to: sentAt.advanced(by: gap))
    }
}

/// The latencies of the commands that received a reply.
struct Percentiles: CustomStringConvertible {
    private let sorted: [TimeSpan]

    init(_ samples: [TrialClients.Sample]) { self.sorted = samples.compactMap(\.latency).sorted() }

    var p99: TimeSpan { self.value(perMille: 990) }

    var description: String {
        "p50 \(TrialReport.milliseconds(self.value(perMille: 500))), p99 \(TrialReport.milliseconds(self.p99)), "
            + "max \(TrialReport.milliseconds(self.value(perMille: 1_000))) of \(self.sorted.count)"
    }

    private func value(perMille: Int) -> TimeSpan {
        self.sorted.isEmpty ? .zero : self.sorted[(self.sorted.count * perMille - 1) / 1_000]
    }
}
