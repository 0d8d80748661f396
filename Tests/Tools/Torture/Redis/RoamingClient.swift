import Glibc
import GyreBase
import GyreHistory
import Synchronization

/// A client that records its requests for the linearizability checker. It moves to another node from time to time, and
/// after every failure, as the client of a load balancer does. Used by one thread.
final class RoamingClient {
    /// Longer than a node's own timeouts, and shorter than a long pause, so that requests are left behind at paused nodes.
    private static let replySeconds = 3
    private static let meanRequestsPerVisit: UInt64 = 25
    private static let requestsPerLeaseRequest: UInt64 = 6
    private static let requestsPerPipeline: UInt64 = 3
    private static let meanPauseMicroseconds: UInt64 = 40_000

    private let name: String
    private let links: [RedisLink]
    private let recorder: Recorder
    private var random: SeededRandom
    private var node: Int
    private var requestCount = 0

    init(name: String, node: Int, ports: [UInt16], recorder: Recorder, random: SeededRandom) {
        self.name = name
        self.node = node
        self.links = ports.map { RedisLink(port: $0, waitSeconds: Self.replySeconds) }
        self.recorder = recorder
        self.random = random
    }

    /// Sends random requests until the run is over. The recorder counts the answered ones under the client's name.
    func work() {
        while !self.recorder.isOver.load(ordering: .relaxed) {
            self.requestCount += 1
            // A node that joined later is not in this client's list.
            let victim = self.recorder.victim.withLock { $0 }.flatMap { $0 < self.links.count ? $0 : nil }
            if let victim { self.move(to: victim) }
            let request = StrictRequest.random(
                writing: "\(self.name)-\(self.requestCount)", isBeforeFault: victim != nil, using: &self.random)
            let isAnswered = self.perform(request) && self.maybeUseLease() && self.maybeSendPipeline()
            if isAnswered { self.recorder.next(self.name) }
            if !isAnswered || self.random.chance(1, in: Self.meanRequestsPerVisit) {
                let distance = 1 + Int(self.random.below(UInt64(self.links.count - 1)))
                self.move(to: (self.node + distance) % self.links.count)
            }
            if victim == nil { usleep(UInt32(self.random.below(2 * Self.meanPauseMicroseconds))) }
        }
    }

    private func move(to node: Int) {
        guard node != self.node else { return }
        // A connection that broke while it was idle would add an unknown outcome, which could excuse a real violation.
        self.links[self.node].close()
        self.node = node
    }

    /// Sends the request to the current node and records it. Returns false after an error or a lost connection.
    func perform(_ request: StrictRequest) -> Bool {
        let link = self.links[self.node]
        guard link.open() else { return false }
        let isAnswered: Bool
        if let key = request.watchedKey {
            isAnswered = self.watch(key).map { self.send(request, requiring: [$0]) != nil } ?? false
        } else {
            isAnswered = self.send(request) != nil
        }
        // Closing the connection discards a remaining watch.
        if !isAnswered { link.close() }
        return isAnswered
    }

    /// Sometimes sends a request on a key with a short TTL. Returns false after an error or a lost connection.
    private func maybeUseLease() -> Bool {
        guard self.random.chance(1, in: Self.requestsPerLeaseRequest) else { return true }
        let log = self.recorder.operations
        let request = LeaseRequest.random(id: "\(self.name)-\(self.requestCount)", at: self.now, using: &self.random)
        let index = log.beginLease(request, by: self.label, at: self.now)
        let reply = self.links[self.node].call([request.words])[0]
        if let result = StrictRequest.result(reply) {
            log.endLease(index, .completed([result]), at: self.now)
            return true
        }
        if let failure = Self.failure(in: reply, isLocked: true) {
            log.endLease(index, failure, at: self.now)
        } else {
            log.recordUnexpected("\(self.label): unexpected reply to \(request.words): \(reply)")
        }
        self.links[self.node].close()
        return false
    }

    /// Sometimes sends several commands at once. Returns false after an error or a lost connection.
    private func maybeSendPipeline() -> Bool {
        guard self.random.chance(1, in: Self.requestsPerPipeline) else { return true }
        let name = "\(self.name)-\(self.requestCount)"
        let requests = StrictRequest.randomPipeline(writing: name, using: &self.random)
        let began = self.now
        let replies = self.links[self.node].call(requests.flatMap(\.words))
        let ended = self.now
        for (index, (request, reply)) in zip(requests, replies).enumerated() {
            let outcome = request.results(of: reply).map { .completed($0) } ?? Self.failure(in: reply, isLocked: false)
            if outcome == nil {
                self.recorder.operations.recordUnexpected(
                    "\(self.label): unexpected reply to \(request.words): \(reply)")
            }
            var operation = HistoryOperation(
                client: self.label, commands: request.commands, began: began, ended: ended,
                outcome: outcome ?? .unknown(isFenced: false))
            operation.place = HistoryOperation.PipelinePlace(pipeline: name, index: index)
            self.recorder.operations.record(operation)
        }
        let isAnswered = replies.allSatisfy { $0.outcome == .done }
        if !isAnswered { self.links[self.node].close() }
        return isAnswered
    }

    /// Watches and reads the key. Returns the condition under which the following transaction may take effect.
    private func watch(_ key: String) -> HistoryCommand? {
        let reply = self.links[self.node].call([["WATCH", key]])[0]
        if reply.outcome == nil { self.recorder.operations.recordUnexpected("\(self.label): WATCH \(key): \(reply)") }
        guard reply.outcome == .done else { return nil }
        switch self.send(StrictRequest([HistoryCommand(key, .get)], as: .command))?.first {
        case .string(let text): return HistoryCommand(key, .require(.string(text)))
        case .null: return HistoryCommand(key, .require(nil))
        default: return nil
        }
    }

    /// Returns the results, which are empty if `WATCH` aborted the transaction, or nil if the request was not answered.
    private func send(_ request: StrictRequest, requiring conditions: [HistoryCommand] = []) -> [HistoryResult]? {
        let words = request.words
        let began = self.now
        let replies = self.links[self.node].call(words)
        let ended = self.now
        let reply = replies.first { $0.outcome != .done } ?? replies[replies.count - 1]

        var results = request.results(of: reply)
        var outcome = HistoryOperation.Outcome.failed
        if let results {
            outcome = .completed(conditions.map { _ in .ok } + results)
        } else if reply == .null, !conditions.isEmpty {
            results = []
        } else if let failure = Self.failure(in: reply, isLocked: request.isLocked) {
            outcome = failure
        } else {
            outcome = .unknown(isFenced: false)
            self.recorder.operations.recordUnexpected("\(self.label): unexpected reply to \(words): \(reply)")
        }
        self.recorder.operations.record(
            HistoryOperation(
                client: "\(self.label) (\(words[0][0]))", commands: conditions + request.commands, began: began,
                ended: ended, outcome: outcome))
        return results
    }

    /// The outcome that an error stands for, or nil if no fault explains the reply.
    static func failure(in reply: Reply, isLocked: Bool) -> HistoryOperation.Outcome? {
        // `EXEC` can report the failure of its commit in the replies of its commands.
        let error = reply.list.first { $0.outcome != .done } ?? reply
        switch error.outcome {
        case .refused:
            return .failed
        case .unknown:
            guard case .error(let line) = error else { return .unknown(isFenced: false) }
            return .unknown(isFenced: isLocked && line.hasPrefix("UNKNOWN"))
        case .done, nil:
            return nil
        }
    }

    private var label: String { "\(self.name) at n\(self.node + 1)" }

    private var now: Instant { Instant(nanoseconds: Int64(self.recorder.now) * 1_000) }
}
