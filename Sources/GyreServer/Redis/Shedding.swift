import GyreBase

/// Which commands of Redis clients a node refuses because too many are under way. Pure value.
///
/// Answers keep the order of commands, so a refusal waits for all that was let in before it. A burst may fill the node; once it was full, it keeps
/// its queue short for a spell. Spells end, since clients that ask again as soon as they are refused would never let the refusals cease.
struct Shedding {
    /// In a spell this part of the node's limit counts.
    private static let share = 8
    /// And only for connections with so many commands under way.
    private static let waitingLeast = 16
    /// A spell ends when nothing was refused for so long, and is longer than the last if it begins as soon after that.
    private static let calm = TimeSpan.seconds(1)
    private static let spellMost = TimeSpan.seconds(30)

    private var spell = TimeSpan.zero
    private var endsAt = Instant.start
    private var calmAt = Instant.start

    /// Whether to refuse a command behind `waiting` others of its connection.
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
