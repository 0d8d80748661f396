public import GyreBase

/// The request of a query's coordinator for the first entries that an owner has in a range.
public struct IndexQuestion: Hashable, Sendable {
    public let range: IndexRange
    /// From 1 to `IndexPage.entriesMax`.
    public let countMax: Int
    /// Whether the answer has the entries' copies of records. Otherwise it has only their digests.
    public var wantsRecords: Bool
    /// The tokens that objects in the range can have.
    public let tokens: ClosedRange<Token>

    public init(range: IndexRange, countMax: Int, wantsRecords: Bool = false) {
        self.range = range
        self.countMax = countMax
        self.wantsRecords = wantsRecords
        self.tokens = range.groupTokens ?? Token(rawValue: 0)...Token(rawValue: .max)
    }
}

/// An owner's answer to an `IndexQuestion`.
public struct IndexAnswer: Hashable, Sendable {
    /// The answer of an owner that cannot take part.
    public static let refused = IndexAnswer(page: IndexPage(entries: [], isCutOff: false), complete: PartitionSet())

    public var page: IndexPage
    /// Among the partitions of the question's tokens, those of which the page has all entries.
    public var complete: PartitionSet

    public init(page: IndexPage, complete: PartitionSet) {
        self.page = page
        self.complete = complete
    }
}
