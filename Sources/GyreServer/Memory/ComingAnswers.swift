/// About how many bytes the reads under way will bring, of all connections together. Without it, each of a crowd would count on the same
/// room. Pure value.
struct ComingAnswers {
    /// No connection and no command asks for more values at a time (`AnswerPace`).
    private static let readsMost = 128

    private var reads = 0
    private var meanBytes = 0

    var bytes: Int { self.reads * self.meanBytes }

    /// A connection waits for another number of values.
    mutating func count(_ new: Int, inPlaceOf old: Int) {
        self.reads += min(max(new, 0), Self.readsMost) - min(max(old, 0), Self.readsMost)
    }

    /// Learns from an answer.
    mutating func note(_ bytes: Int) { self.meanBytes += (bytes - self.meanBytes) / 8 }

    /// Forgets long answers that no others follow; wanted once a second.
    mutating func age() { self.meanBytes /= 2 }
}
