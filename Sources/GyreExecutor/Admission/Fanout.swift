import GyreBase
import GyreMessages

/// Runs the parts of one job concurrently, and limits the concurrency to protect the node and its memory.
public final class Fanout {
    /// Starts a part, which must call `Fanout.end` exactly once.
    public typealias Start = (_ part: Int, Fanout) -> Void

    private static let partsMax = 128
    /// The limit on the estimated size of the values in flight.
    private static let bytesMax = 4 << 20

    private var count: Int
    /// Nil if the parts return no values.
    private var pace: AnswerPace?
    private let start: Start
    private var finish: (() -> Void)?
    private var next = 0
    private var running = 0
    private var isAdvancing = false
    private var store: (any Store)?
    /// The part before which the job next checks whether it must yield to other clients.
    private var checkAt = TransactionLimits.pieceKeys
    private var isPaused = false

    private init(_ count: Int, _ pace: AnswerPace?, _ start: @escaping Start, _ finish: @escaping () -> Void) {
        (self.count, self.pace, self.start, self.finish) = (count, pace, start, finish)
    }

    /// Starts `count` parts in order, and calls `finish` when all started parts have ended. With a `store`, a long job
    /// yields to other clients, which is necessary if parts can end synchronously.
    public static func run(
        _ count: Int, bringingValues: Bool = false, on store: (any Store)? = nil, start: @escaping Start,
        finish: @escaping () -> Void
    ) {
        let fanout = Fanout(count, bringingValues ? AnswerPace() : nil, start, finish)
        if count > fanout.checkAt { fanout.store = store }
        fanout.advance()
    }

    /// Starts no further parts.
    public func stop() { self.count = self.next }

    /// Reports that a part has ended. `bytes` is the size of the value that it returned.
    public func end(bytes: Int = 0) {
        invariant(self.running > 0, "a part has ended twice")
        self.running -= 1
        self.pace?.note(bytes)
        self.advance()
    }

    private var hasRoom: Bool {
        self.running < Self.partsMax && self.running * (self.pace?.bytesExpected ?? 0) < Self.bytesMax
    }

    private func pauseIfTurnIsOver() -> Bool {
        self.checkAt = self.next + Self.partsMax
        guard let store = self.store, store.isTurnOver else { return false }
        self.isPaused = true
        store.goOnLater {
            self.isPaused = false
            self.advance()
        }
        return true
    }

    /// Starts parts while there is room. A part can end synchronously, so `isAdvancing` prevents recursion.
    private func advance() {
        guard !self.isAdvancing else { return }
        self.isAdvancing = true
        while self.next < self.count, self.hasRoom, !self.isPaused {
            if self.next >= self.checkAt, self.pauseIfTurnIsOver() { break }
            self.next += 1
            self.running += 1
            self.start(self.next - 1, self)
        }
        self.isAdvancing = false
        if self.next == self.count, self.running == 0 { self.finish.take()?() }
    }
}
