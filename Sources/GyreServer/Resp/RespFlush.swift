import GyreBase
import GyreMessages
import GyreWire
import Logging
import NIOCore

/// A `FLUSHDB` or `FLUSHALL` under way.
///
/// It takes as long as it needs, a page of keys at a time, and comes to its end though its client is gone. Confined to the shell's loop.
final class RespFlush {
    /// So many at once in a shell; one more is refused.
    static let countMax = 16
    /// How long nothing may go forward.
    private static let patience = TimeSpan.seconds(10)
    /// How long a page that has failed waits.
    private static let pause = TimeAmount.milliseconds(50)

    private let shell: NodeShell
    private let buckets: [ByteBuffer]
    /// Whether the client is answered as soon as it is certain what will be deleted.
    private let isAsync: Bool
    private var answer: ((RespAnswer) -> Void)?
    private var walk: ClearWalk?
    private var lastForward: Instant
    private var isOver = false

    private init(_ buckets: [ByteBuffer], isAsync: Bool, _ shell: NodeShell, _ answer: @escaping (RespAnswer) -> Void) {
        self.shell = shell
        self.buckets = buckets
        self.isAsync = isAsync
        self.answer = answer
        self.lastForward = shell.now.instant
    }

    /// Deletes what `buckets` hold now; `answer` is called once.
    static func begin(
        _ buckets: [ByteBuffer], isAsync: Bool, _ shell: NodeShell, _ answer: @escaping (RespAnswer) -> Void
    ) {
        guard shell.calls.flushes < Self.countMax else { return answer(.error(RespFailure.text(.overloaded))) }
        shell.calls.flushes += 1
        if buckets.contains(ScriptStore.bucket) { shell.redis.scripts.forgetEverywhere() }
        RespFlush(buckets, isAsync: isAsync, shell, answer).fixMoment()
    }

    /// What was written until now goes.
    private func fixMoment() {
        self.ask(.moment(after: nil)) { response in
            switch response {
            case .moment(let moment):
                self.walk = ClearWalk(buckets: self.buckets, moment: moment)
                if self.isAsync { self.reply(.simple("OK")) }
                self.goOn()
            case .failed(let failure): self.pause(after: failure) { self.fixMoment() }
            default: self.end(.error(RespFailure.nonsense))
            }
        }
    }

    /// Asks for as many pages as may be under way.
    private func goOn() {
        guard !self.isOver else { return }
        while let request = self.walk?.next() {
            self.ask(.clear(request)) { response in
                switch response {
                case .cleared(let page):
                    self.lastForward = self.shell.now.instant
                    self.walk?.take(page, of: request)
                    self.goOn()
                case .failed(let failure):
                    self.pause(after: failure) {
                        self.walk?.giveBack(request)
                        self.goOn()
                    }
                default: self.end(.error(RespFailure.nonsense))
                }
            }
        }
        if self.walk?.isOver ?? false { self.end(.simple("OK")) }
    }

    private func ask(_ request: AdminRequest, then: @escaping (ClientResponse) -> Void) {
        self.shell.calls.ask(.admin(request), timeout: self.shell.limits.respTimeout, then: then)
    }

    /// Lets a failure pass, such as that of a node that has died, unless that takes too long or cannot be.
    private func pause(after failure: Failure, then: @escaping () -> Void) {
        let isLasting = if case .badRequest = failure { true } else { false }
        let hasPatience = self.shell.now.instant.since(self.lastForward) < Self.patience
        guard !isLasting, hasPatience, !self.shell.isStopping else {
            let text = RespFailure.text(failure)
            return self.end(self.walk == nil ? .error(text) : .partial(text))
        }
        self.shell.loop.assumeIsolated().scheduleTask(in: Self.pause) {
            self.shell.readClock()
            then()
        }
    }

    private func reply(_ answer: RespAnswer) {
        self.answer?(answer)
        self.answer = nil
    }

    private func end(_ answer: RespAnswer) {
        guard !self.isOver else { return }
        self.isOver = true
        self.shell.calls.flushes -= 1
        // Once more, for nodes that have read a script meanwhile.
        if self.buckets.contains(ScriptStore.bucket) { self.shell.redis.scripts.forgetEverywhere() }
        if case .error(let reason) = answer, self.answer == nil {
            self.shell.log.warning("a flush was not done to its end; run it again", metadata: ["reason": "\(reason)"])
        }
        self.reply(answer)
    }
}
