import GyreBase
import GyreSystem
import NIOCore

/// The monotonic and wall clocks of a shell, which are read once per event. Confined to the shell's loop.
///
/// The wall clock is read only by `synchronize`. In between, it is advanced by the monotonic clock, which halves the
/// cost of a reading.
struct ShellClock {
    private let origin: NIODeadline
    private var wallMilliseconds: UInt64 = 0
    private var wallReadAt = Instant.start
    /// The last reading.
    private(set) var now: Now

    /// Starts the monotonic clock at zero.
    init() {
        self.origin = NIODeadline.now()
        self.now = Now(instant: .start, wall: WallTime(milliseconds: 0))
        self.synchronize()
    }

    /// Returns a copy with a new reading of the monotonic clock.
    ///
    /// Because this does not mutate in place, the shell's property is only ever loaded and stored. Its many readers
    /// then need no exclusivity check.
    func reading() -> ShellClock {
        var clock = self
        clock.read()
        return clock
    }

    /// Returns a copy with new readings of both clocks.
    func synchronized() -> ShellClock {
        var clock = self
        clock.synchronize()
        return clock
    }

    private mutating func read() {
        let instant = Instant(nanoseconds: (NIODeadline.now() - self.origin).nanoseconds)
        let since = instant.since(self.wallReadAt).wholeMilliseconds
        self.now = Now(
            instant: instant, wall: WallTime(milliseconds: self.wallMilliseconds &+ UInt64(clamping: since)))
    }

    private mutating func synchronize() {
        self.wallMilliseconds = WallTime.current.milliseconds
        self.wallReadAt = Instant(nanoseconds: (NIODeadline.now() - self.origin).nanoseconds)
        self.now = Now(instant: self.wallReadAt, wall: WallTime(milliseconds: self.wallMilliseconds))
    }
}
