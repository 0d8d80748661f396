import GyreBase
import GyreMessages
import GyreNode
import GyreWire
import NIOCore

/// A client that waits.
final class Waiter {
    private let shell: NodeShell
    private let group: RespGroup
    private let names: [ObjectName]
    let distinct: Set<ObjectName>
    private var end: Instant?
    /// Whether its client has set no end.
    private let isForever: Bool
    private var done: ((RespAnswer?) -> Void)?
    private var isLooking = false
    /// Whether there was news since its last look began.
    private var isWoken = false
    private var timer: Scheduled<Void>?
    /// How often it looks though nobody has said anything.
    static let interval = TimeSpan.seconds(10)
    /// How long it leaves what has come to a client of another node that has waited longer.
    private static let courtesy = TimeSpan.milliseconds(200)
    /// When it began, in the cluster's milliseconds.
    let since: UInt64
    /// Whether it has looked and found nothing.
    private(set) var hasWaited = false
    private var isLeft = false
    /// What is taken for a client that is gone is lost.
    private var mayTake: Bool { self.done != nil && !(self.isLeft && self.hasWaited) }

    /// `done` is called once, on the loop; without an answer when the client has left, or waits for one for ever and the node stops.
    init(
        _ shell: NodeShell, _ group: RespGroup, _ names: [ObjectName], done: @escaping (RespAnswer?) -> Void
    ) {
        (self.shell, self.group, self.names, self.done) = (shell, group, names, done)
        self.distinct = Set(names)
        self.since = shell.clusterTime.milliseconds
        // A hundred years are for ever.
        let seconds = min(group.patience ?? 0, 3_000_000_000)
        self.isForever = seconds == 0
        self.end =
            seconds == 0 ? nil : shell.now.instant.advanced(by: TimeSpan(nanoseconds: Int64(seconds * 1_000_000_000)))
    }

    func begin() {
        self.shell.redis.waiters.add(self)
        self.look()
    }

    /// Waits no longer; its client is gone.
    func cancel() {
        guard self.done != nil else { return }
        self.finish { _ in }
    }

    /// Its connection ends, and it gets only what is there at once. A client that has closed its side looks the same as one that was killed.
    func leave() {
        self.isLeft = true
        if !self.isLooking { self.finish { $0(nil) } }
    }

    /// Looks a last time; the node stops.
    func hurry() {
        self.end = self.shell.now.instant
        self.wake(isFirst: true)
    }

    /// There may be something to take; unless it `isFirst`, another client has waited longer for it.
    func wake(isFirst: Bool) {
        if !self.isLooking {
            if isFirst { return self.look() }
            if !self.isWoken { self.look(in: Self.courtesy) }
        }
        self.isWoken = true
    }

    private func look(in span: TimeSpan) {
        self.timer?.cancel()
        let span = min(self.end?.since(self.shell.now.instant) ?? span, span)
        self.timer = self.shell.loop.assumeIsolated().scheduleTask(in: .nanoseconds(span.nanoseconds)) { [weak self] in
            self?.shell.readClock()
            self?.look()
        }
    }

    private func look() {
        self.timer?.cancel()
        (self.isLooking, self.isWoken) = (true, false)
        let (group, names) = (self.group, self.names)
        // A client that is gone by the time the keys are read takes nothing.
        guard self.distinct.count > 1 else {
            let part = KeySteps.Part(
                id: self.shell.redis.nextID(),
                run: { cell in self.mayTake ? group.run { _, body in body(&cell) } : .null },
                done: self.onAnswer)
            return self.shell.redis.keySteps.add(part, to: names[0])
        }
        let take = KeyCommand(group, names)
        let command = KeyCommand(names) { self.mayTake ? take.run(&$0) : .null }
        KeyTransaction.run(KeyWork([.command(command)]), on: self.shell) { self.onAnswer($0.answer) }
    }

    private func onAnswer(_ answer: RespAnswer) {
        self.isLooking = false
        guard self.done != nil else { return }
        guard answer == .null else { return self.finish(mayBeFilled: true) { $0(answer) } }
        if self.isLeft { return self.finish(mayBeFilled: true) { $0(nil) } }
        if self.isWoken { return self.look() }
        let now = self.shell.now.instant
        if let end = self.end, now >= end { return self.finish { $0(self.isForever ? nil : .null) } }
        self.hasWaited = true
        self.shell.redis.waiters.noteWaiting(self)
        self.look(in: Self.interval)
    }

    private func finish(mayBeFilled: Bool = false, _ tell: ((RespAnswer?) -> Void) -> Void) {
        guard let done = self.done else { return }
        self.done = nil
        self.timer?.cancel()
        self.shell.redis.waiters.remove(self, mayBeFilled: mayBeFilled || self.isLooking || self.isWoken)
        tell(done)
    }
}
