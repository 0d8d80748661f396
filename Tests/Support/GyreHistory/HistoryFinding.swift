import GyreBase

/// A group of keys whose history was not shown to be correct.
package struct HistoryFinding: Sendable {
    package enum Kind: Sendable {
        /// No order of the operations explains their results.
        case violation
        /// The search reached its limit. The history may or may not be correct.
        case undecided
    }

    /// The maximum number of operations of each kind in `excerpt`. The kinds are completed operations, those with an
    /// unknown outcome, and older writes of a value that `blocked` returned.
    package static let shownOperationsMax = 12

    package let kind: Kind
    package let keys: [String]
    /// The first operation, in the order of the replies, that the search could not explain.
    package let blocked: HistoryOperation
    /// The blocked operation and the operations closest to it, sorted by start time.
    package let excerpt: [HistoryOperation]

    /// If `anchor` is given, the excerpt omits completed operations that ended before `anchor` began, unless they wrote
    /// a value that `blocked` returned.
    init(_ kind: Kind, in group: KeyGroup, blocked: HistoryOperation, anchor: HistoryOperation? = nil) {
        self.kind = kind
        self.keys = group.keys
        self.blocked = blocked

        let earlier = group.operations.filter { $0.began <= blocked.ended }
        let completed = earlier.filter { $0.results != nil && $0.ended >= anchor?.began ?? $0.ended }
        let others = completed.filter { $0 != blocked }.sorted { $0.ended < $1.ended }
        let shown = others.suffix(Self.shownOperationsMax)

        // An older write is of interest mainly if the blocked operation returned its value.
        let observed = UnobservedValues([blocked])
        let unknown = earlier.filter { $0.results == nil }.sorted { $0.began < $1.began }
        let start = (shown + [blocked]).map(\.began).min() ?? blocked.began
        let recent = unknown.filter { $0.ended >= start }.suffix(Self.shownOperationsMax)
        let old = earlier.filter { $0.ended < start && $0.commands.contains(where: observed.writesObservedValue) }
        let sources = old.sorted { $0.began < $1.began }.suffix(Self.shownOperationsMax)
        self.excerpt = (Array(sources) + recent + shown + [blocked]).sorted { $0.began < $1.began }
    }
}

extension HistoryFinding: CustomStringConvertible {
    package var description: String {
        let keys = self.keys.joined(separator: ", ")
        let headline =
            switch self.kind {
            case .violation: "the history of \(keys) is not linearizable: no order explains the marked reply"
            case .undecided: "the history of \(keys) is undecided: the search reached its limit at the marked reply"
            }
        let lines = self.excerpt.map { ($0 == self.blocked ? "  > " : "    ") + $0.description }
        return ([headline] + lines).joined(separator: "\n")
    }
}
