/// Estimates the total size of the responses to the reads in flight on all connections. Without this estimate, each
/// connection would start reads as if all free memory were available to it alone.
struct ComingAnswers {
    /// The maximum number of values that one connection or command requests at a time (`AnswerPace`).
    private static let readsMost = 128

    private var reads = 0
    private var meanBytes = 0

    var bytes: Int { self.reads * self.meanBytes }

    /// Records that a connection now waits for `new` values instead of `old`.
    mutating func count(_ new: Int, inPlaceOf old: Int) {
        self.reads += min(max(new, 0), Self.readsMost) - min(max(old, 0), Self.readsMost)
    }

    /// Updates the average response size.
    mutating func note(_ bytes: Int) { self.meanBytes += (bytes - self.meanBytes) / 8 }

    /// Halves the average, so that the effect of past large responses fades. Call this once a second.
    mutating func age() { self.meanBytes /= 2 }
}
