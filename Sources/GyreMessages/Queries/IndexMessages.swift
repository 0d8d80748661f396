public import GyreBase

/// The request of a query's coordinator for the first entries that an owner has in a range.
public struct IndexQuestion: Hashable, Sendable {
    public let range: IndexRange
    /// From 1 to `IndexPage.entriesMax`.
    public let countMax: Int

    public init(range: IndexRange, countMax: Int) {
        self.range = range
        self.countMax = countMax
    }

    /// The tokens that objects in the range can have.
    public var tokens: ClosedRange<Token> { self.range.groupTokens ?? Token(rawValue: 0)...Token(rawValue: .max) }
}

/// An owner's answer to an `IndexQuestion`.
public struct IndexAnswer: Hashable, Sendable {
    /// The answer of an owner that cannot take part.
    public static let refused = IndexAnswer(page: IndexPage(entries: [], isCutOff: false), complete: [])

    public var page: IndexPage
    /// For each partition of the question's tokens, in order, whether the page has all entries of that partition.
    /// Missing elements count as false.
    public var complete: [Bool]

    public init(page: IndexPage, complete: [Bool]) {
        self.page = page
        self.complete = complete
    }
}
