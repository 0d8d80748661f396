import GyreBase

/// Runs the parts of one job side by side, and so few at a time that neither the node nor its memory is filled.
package final class Fanout {
    /// Begins a part, which calls `Fanout.end` once.
    package typealias Start = (_ part: Int, Fanout) -> Void

    private static let partsMax = 128
    /// Bytes of values that may be on their way at the same time, as far as can be told.
    private static let bytesMax = 4 << 20

    private var count: Int
    /// Nil where parts bring no values.
    private var pace: AnswerPace?
    private let start: Start
    private var finish: (() -> Void)?
    private var next = 0
    private var running = 0
    private var isAdvancing = false

    private init(_ count: Int, _ pace: AnswerPace?, _ start: @escaping Start, _ finish: @escaping () -> Void) {
        (self.count, self.pace, self.start, self.finish) = (count, pace, start, finish)
    }

    /// Runs `count` parts in their order, and calls `finish` when all that were begun have ended.
    package static func run(
        _ count: Int, bringingValues: Bool = false, start: @escaping Start, finish: @escaping () -> Void
    ) {
        Fanout(count, bringingValues ? AnswerPace() : nil, start, finish).advance()
    }

    /// Begins no further part.
    package func stop() { self.count = self.next }

    /// A part has ended, and has brought so many bytes.
    package func end(bytes: Int = 0) {
        invariant(self.running > 0, "a part has ended twice")
        self.running -= 1
        self.pace?.note(bytes)
        self.advance()
    }

    private var hasRoom: Bool {
        self.running < Self.partsMax && self.running * (self.pace?.bytesExpected ?? 0) < Self.bytesMax
    }

    /// A part that is refused at once ends from within, which must not nest.
    private func advance() {
        guard !self.isAdvancing else { return }
        self.isAdvancing = true
        while self.next < self.count, self.hasRoom {
            self.next += 1
            self.running += 1
            self.start(self.next - 1, self)
        }
        self.isAdvancing = false
        if self.next == self.count, self.running == 0 { self.finish.take()?() }
    }
}
