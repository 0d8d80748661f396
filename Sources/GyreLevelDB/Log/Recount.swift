import GyreBase
import GyreStorage

/// Counts the objects again during the first pass of the scrub, because a salvage does not know what it has lost.
struct Recount {
    /// The lowest token that has not been counted; nil once all have been.
    private var next: Token? = Token(rawValue: 0)
    private var counts = ObjectCounts()

    /// The counts, once they are complete.
    var result: ObjectCounts? { self.next == nil ? self.counts : nil }

    /// Counts the part of an ordered listing that continues the count.
    mutating func onListed(_ range: ObjectRange, _ page: ObjectPage) {
        guard let first = self.next, range.after == nil, range.overBefore == nil, range.runs.count == 1,
            range.runs[0].contains(first)
        else { return }
        let last = range.runs[0].upperBound.rawValue
        let end = page.next.map { max(first, $0.token) } ?? (last == .max ? nil : Token(rawValue: last + 1))
        for entry in page.entries where entry.name.token >= first && end.map({ entry.name.token < $0 }) ?? true {
            if entry.isLive { self.counts.keys += 1 } else { self.counts.tombstones += 1 }
        }
        self.next = end
    }

    /// Applies the replacement of a record, or its removal if `record` is nil. A corrupt record was counted as a key.
    mutating func onChange(of name: ObjectName, _ stored: StoredRecord, to record: ObjectRecord?) {
        guard self.next.map({ name.token < $0 }) ?? true else { return }
        if case .corrupt = stored { self.counts.keys -= min(1, self.counts.keys) } else { self.counts.remove(stored) }
        if let record { self.counts.replace(.absent, with: record) }
    }
}
