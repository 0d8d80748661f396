import GyreBase

/// Decides which Redis commands to refuse when too many operations are in flight.
///
/// Replies keep the order of their commands, so with a long queue even a refusal reaches its client late. A burst may
/// fill the node to its limit of operations. After that, a lower limit keeps the queue short for a period, called a
/// spell. Spells have a fixed end, because clients that retry immediately would otherwise prolong them forever.
struct Shedding {
    /// During a spell, the node's limit is divided by this number.
    private static let share = 8
    /// The lower limit applies only to connections with at least this many pending commands.
    private static let waitingLeast = 16
    /// A spell ends early after this long without a refusal. A spell that begins within this time of a refusal is
    /// longer than the previous one.
    private static let calm = TimeSpan.seconds(1)
    private static let spellMost = TimeSpan.seconds(30)

    private var spell = TimeSpan.zero
    private var endsAt = Instant.start
    private var calmAt = Instant.start

    /// Whether to refuse a command whose connection has `waiting` other commands pending.
    mutating func refuses(inFlight: Int, of most: Int, waiting: Int, at now: Instant) -> Bool {
        guard inFlight >= most / Self.share else { return false }
        if now >= min(self.endsAt, self.calmAt) {
            guard inFlight >= most else { return false }
            self.spell = now < self.calmAt ? min(self.spell * 8, Self.spellMost) : Self.calm
            self.endsAt = now.advanced(by: self.spell)
        }
        guard inFlight >= most || waiting >= Self.waitingLeast else { return false }
        self.calmAt = now.advanced(by: Self.calm)
        return true
    }
}
