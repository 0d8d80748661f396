import GyreBase
import GyreCausality
import GyreRedis

/// Checks that the writes and reads of a pipeline take effect in order (INV 37).
///
/// Each write creates a key of its own, which is never changed again. A reader on any node reads one of these keys,
/// and in the same pipeline the keys of the earlier writes. If the first key exists, another may be missing only if its
/// write has replied with an error. A write without a reply is not excused: it must have been in the same transaction
/// as the later one.
final class PipelineOrder {
    private enum Form: CaseIterable {
        case plainSet
        case severalStrings
        case hashField
        case script
        case scriptWithUndeclaredKey
        case transaction
        case watchedTransaction

        /// The commands that create `key`. The last one reports the outcome.
        func commands(creating key: String) -> [String] {
            switch self {
            case .plainSet: ["SET \(key) v"]
            case .severalStrings: ["MSET \(key) v \(key):twin v"]
            case .hashField: ["HSET \(key) f v"]
            case .script: ["EVAL \"SADD \(key) m\" 1 \(key)"]
            case .scriptWithUndeclaredKey: ["EVAL \"SADD \(key) m\" 0"]
            case .transaction: ["MULTI", "RPUSH \(key) e", "EXEC"]
            case .watchedTransaction: ["WATCH \(key)", "MULTI", "RPUSH \(key) e", "EXEC"]
            }
        }
    }

    private struct Write {
        let form: Form
        let key: String
        /// The connection retains the replies that have arrived, even if its node stops before the pipeline ends.
        let connection: SimConnection
        let replyIndex: Int

        var reply: Reply? { self.connection.replies.dropFirst(self.replyIndex).first }

        var hasFailed: Bool {
            guard let reply = self.reply else { return false }
            return reply == .nullArray || (reply.items ?? [reply]).contains { $0.code != nil }
        }
    }

    /// A possible ordering violation: the key of the write `later` was found, but the key of the write `earlier` was
    /// then missing.
    private struct Gap {
        let earlier: Write
        let later: Write
        let at: Instant
    }

    private static let pipelinesMax = 400
    private static let interval = TimeSpan.milliseconds(250)
    /// The maximum number of times that a reader polls for a key. The interval doubles from 0.25 ms to half a second.
    private static let pollsMax = 13

    private unowned let world: SimWorld
    private var random: SeededRandom
    private var pipelines: [[Write]] = []
    private var gaps: [Gap] = []
    private var nextAt = Instant.start

    init(_ world: SimWorld) {
        self.world = world
        self.random = SeededRandom(seed: world.options.seed).split("pipelines")
    }

    /// Sends a pipeline and starts its reader, unless the previous one was sent recently.
    func sendIfDue() {
        let now = self.world.queue.now
        guard now >= self.nextAt, self.pipelines.count < Self.pipelinesMax else { return }
        let hosts = self.world.members.compactMap { $0.incarnation?.redis }.filter(\.servesClients)
        guard let writer = hosts.randomElement(using: &self.random),
            let reader = hosts.randomElement(using: &self.random)
        else { return }
        self.nextAt = now.advanced(by: Self.interval)
        let writes = self.send(to: writer)
        self.pipelines.append(writes)
        self.poll(Int(self.random.within(1...Int64(writes.count - 1))), of: writes, at: reader, attempt: 0)
        self.world.strikeDuringRequest(at: writer.index)
    }

    /// Checks what the readers have seen, and what the disks contain. The cluster must have converged.
    func check() throws(Violation) {
        var gaps = self.gaps
        for writes in self.pipelines {
            for place in writes.indices where self.isStored(writes[place]) {
                for earlier in writes[..<place] where !self.isStored(earlier) {
                    gaps.append(Gap(earlier: earlier, later: writes[place], at: self.world.queue.now))
                }
            }
        }
        guard let gap = gaps.first(where: { !$0.earlier.hasFailed }) else { return }
        throw Violation(
            "INV 37",
            "at \(gap.at), \(gap.later.key) (\(gap.later.form)) existed without \(gap.earlier.key) "
                + "(\(gap.earlier.form)), which an earlier write of its pipeline creates and "
                + (gap.earlier.reply == nil ? "which has no reply" : "which was acknowledged"))
    }

    private func isStored(_ write: Write) -> Bool { self.world.latest(write.key) != nil }

    private func send(to host: SimRedisHost) -> [Write] {
        var connection = host.connect()
        var commandCount = 0
        var writes: [Write] = []
        for place in 0..<self.random.within(2...4) {
            if self.world.options.plantedBug == .overlapPipeline {
                connection = host.connect()
                commandCount = 0
            }
            let form =
                self.random.chance(1, in: 3)
                ? .plainSet : Form.allCases[Int(self.random.below(UInt64(Form.allCases.count)))]
            let key = "pipeline:\(self.pipelines.count):\(place)"
            let commands = form.commands(creating: key)
            connection.send(commands)
            commandCount += commands.count
            writes.append(Write(form: form, key: key, connection: connection, replyIndex: commandCount - 1))
        }
        return writes
    }

    private func poll(_ place: Int, of writes: [Write], at host: SimRedisHost, attempt: Int) {
        guard attempt < Self.pollsMax, self.world.isServing else { return }
        let earlier = writes[..<place]
        host.connect().send(([writes[place]] + earlier).map { "EXISTS \($0.key)" }) { replies in
            guard replies[0] == .integer(1) else {
                return host.later(.microseconds(250 << Int64(attempt))) {
                    self.poll(place, of: writes, at: host, attempt: attempt + 1)
                }
            }
            for (write, reply) in zip(earlier, replies.dropFirst()) {
                if reply == .integer(1) { self.world.mark(.pipelineOrdered) }
                guard reply == .integer(0) else { continue }
                self.gaps.append(Gap(earlier: write, later: writes[place], at: self.world.queue.now))
            }
        }
    }
}
