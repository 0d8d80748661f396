import GyreBase
import GyreExecutor
import GyreMessages
import NIOCore

/// A `FLUSHDB` or `FLUSHALL` in progress.
///
/// It deletes one page of keys at a time, has no overall time limit, and runs to completion even if its client
/// disconnects. `ASYNC` does not reply earlier, because a write after the reply must not be deleted together with an
/// old key.
final class Flush {
    /// The maximum number of concurrent flushes on a node.
    static let countMax = 16
    /// A flush fails after this long without progress.
    private static let timeout = TimeSpan.seconds(10)
    /// The pause before a failed page is retried.
    private static let pause = TimeSpan.milliseconds(50)

    private let service: RedisService
    private let buckets: [ByteBuffer]
    private let filter: KeyFilter?
    private let done: (Reply) -> Void
    private var walk: ClearWalk?
    private var lastForward: Instant
    private var isOver = false

    private init(
        _ buckets: [ByteBuffer], _ filter: KeyFilter?, _ service: RedisService, _ done: @escaping (Reply) -> Void
    ) {
        self.service = service
        self.buckets = buckets
        self.filter = filter
        self.done = done
        self.lastForward = service.host.instant
    }

    /// Deletes the current contents of `buckets`, and calls `done` once. If `blocks` is set, only the keys of these
    /// blocks of the `SlotMap` are deleted.
    static func begin(
        _ buckets: [ByteBuffer], blocks: Set<Int>?, _ service: RedisService, _ done: @escaping (Reply) -> Void
    ) {
        guard service.flushes < Self.countMax else { return done(.overloaded) }
        if let failure = buckets.compactMap(service.host.refusal).first { return done(Reply(failure)) }
        service.flushes += 1
        if buckets.contains(ScriptStore.bucket) { service.scripts.forgetEverywhere() }
        let filter = blocks.map { blocks in KeyFilter { blocks.contains(SlotMap.block(of: $0)) } }
        Flush(buckets, filter, service, done).fixMoment()
    }

    /// Obtains the cutoff of the flush. Everything written before it is deleted.
    private func fixMoment() {
        self.ask(.exactMoment) { response in
            switch response {
            case .moment(let moment):
                // A flush that cannot finish does not begin, so that its error can say that nothing was deleted.
                if let failure = self.buckets.lazy.compactMap(self.service.host.failure(toList:)).first {
                    return self.pause(after: failure) { self.fixMoment() }
                }
                self.walk = ClearWalk(buckets: self.buckets, filter: self.filter, moment: moment)
                self.goOn()
            case .failed(let failure): self.pause(after: failure) { self.fixMoment() }
            default: self.end(Reply(.unexpectedResponse))
            }
        }
    }

    /// Requests as many pages as may be in flight.
    private func goOn() {
        guard !self.isOver else { return }
        while let request = self.walk?.next() {
            self.ask(.clear(request)) { response in
                switch response {
                case .cleared(let page):
                    self.lastForward = self.service.host.instant
                    if let failure = self.walk?.take(page, of: request) { return self.fail(failure) }
                    self.goOn()
                case .failed(let failure):
                    self.pause(after: failure) {
                        self.walk?.giveBack(request)
                        self.goOn()
                    }
                default: self.fail(.unexpectedResponse)
                }
            }
        }
        if self.walk?.isOver ?? false { self.end(.ok) }
    }

    private func ask(_ request: AdminRequest, then: @escaping (ClientResponse) -> Void) {
        self.service.ask(.admin(request), then: then)
    }

    /// Retries after a pause, for example if a node has died. Fails if the error is permanent or the timeout has
    /// expired.
    private func pause(after failure: Failure, then: @escaping () -> Void) {
        let isLasting =
            switch failure {
            case .badRequest, .readOnly, .longList, .missingSegment, .unexpectedResponse: true
            default: false
            }
        let hasTime = self.service.host.instant.since(self.lastForward) < Self.timeout
        guard !isLasting, hasTime, !self.service.host.isStopping else {
            return self.fail(failure)
        }
        self.service.host.schedule(after: Self.pause, then)
    }

    private var mayHaveDeleted: Bool { self.walk?.isSurveying == false }

    private func fail(_ failure: Failure) {
        guard self.mayHaveDeleted, let deleted = self.walk?.deleted else { return self.end(Reply(failure)) }
        let reply = Reply(ExecutionError.partial(.failed(failure)))
        guard deleted > 0, case .error(let text) = reply else { return self.end(reply) }
        self.end(.error("\(text); at least \(deleted) \(deleted == 1 ? "key was" : "keys were") deleted"))
    }

    private func end(_ reply: Reply) {
        guard !self.isOver else { return }
        self.isOver = true
        self.service.flushes -= 1
        // Clear the script caches again, because nodes may have read a script during the flush.
        if self.buckets.contains(ScriptStore.bucket) { self.service.scripts.forgetEverywhere() }
        if case .error(let reason) = reply, self.mayHaveDeleted {
            self.service.host.warn("FLUSHDB or FLUSHALL did not finish; run the command again", reason: reason)
        }
        self.service.blocked.onFlush(of: self.buckets)
        self.done(reply)
    }
}
