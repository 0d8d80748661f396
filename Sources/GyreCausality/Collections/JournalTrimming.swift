import GyreBase
public import NIOCore

/// The stored entries of a journal, oldest first. Copies of this value share their storage.
struct JournalEntries: Sendable {
    /// One or more whole entries.
    private struct Run: Keyed {
        let bytes: ByteBuffer

        // A constant, because runs are looked up only by rank, never by key.
        var key: Int { 0 }
        var outline: UInt128 { 0 }
    }

    private var runs = RankedTree<Run>()

    mutating func append(_ entries: ByteBuffer) { self.runs.insert(Run(bytes: entries), at: self.runs.count) }

    mutating func removeFirst(bytes: Int) {
        var left = bytes
        while left > 0, self.runs.count > 0 {
            var first = self.runs[0].bytes
            guard first.readableBytes <= left else {
                first.moveReaderIndex(forwardBy: left)
                return self.runs.replace(at: 0, with: Run(bytes: first))
            }
            left -= first.readableBytes
            self.runs.remove(at: 0)
        }
    }

    /// Calls `body` with each entry and its encoding, until it returns false.
    func visit(_ body: (JournalEntry, _ encoded: ByteBuffer) -> Bool) {
        self.runs.forEach(0..<self.runs.count) { run in
            var reader = ByteReader(run.bytes)
            while reader.readableBytes > 0 {
                let before = reader.readableBytes
                guard let entry = try? JournalEntry(decoding: &reader),
                    body(entry, reader.slice(ofLast: before - reader.readableBytes))
                else { return false }
            }
            return true
        }
    }
}

/// A write to a large collection also copies the live members of the oldest entries, which the journal then drops
/// (docs/internals/collections.md#large-collections).
extension CollectionJournal {
    /// How a change to a large collection is stored.
    public enum LargeWrite: Sendable {
        /// The value and the metadata of a put that appends.
        case entry(ByteBuffer, VersionMetadata)
        /// The collection has to be written whole.
        case whole
        /// Building the entry would read more bytes of the journal than the caller has allowed.
        case tooMuchWork
    }

    /// One trimming step: the new start of the journal, and the live members of the dropped entries.
    private struct Step {
        var start: JournalMark
        var copied: [Collection.Member] = []
        var copiedBytes = 0
        /// The keys of expired members, which are removed instead of being copied.
        var expired: [ByteBuffer] = []
    }

    /// While a journal is trimmed, this many old bytes are examined for each byte of new changes.
    private static let trimRatio = 4

    /// The put that turns this collection into `changed`. Fields that had expired by `removalTime` are not copied.
    public func largeWrite(
        for changed: Collection, limits: CollectionLimits, removalTime: UInt64, workBytesMax: Int = .max
    ) -> LargeWrite {
        guard let changes = changed.encodedChanges else { return .whole }
        let wanted = self.bytesToDrop(for: changed, writing: changes.readableBytes, limits)
        guard let step = self.step(dropping: wanted, of: changed, limits, removalTime, workBytesMax) else {
            return .tooMuchWork
        }
        let isPlain = step.copied.isEmpty && step.expired.isEmpty
        guard let value = isPlain ? changes : changed.encodedChanges(copying: step.copied, removing: step.expired),
            self.mark.length - step.start.length + value.readableBytes <= limits.journalBytesMax
        else { return .whole }
        let trim = JournalTrim(
            window: JournalWindow(start: step.start, liveBytes: changed.bytes), pieceBytes: limits.pieceBytes)
        return .entry(value, changed.kind.metadata.appending(to: self.mark).trimming(trim))
    }

    /// The number of old journal bytes that this write should drop. Small writes trim only occasionally, to amortize
    /// the fixed cost of a trimming step.
    private func bytesToDrop(for changed: Collection, writing bytes: Int, _ limits: CollectionLimits) -> Int {
        let length = self.bytes + bytes
        // Expired fields count as live until trimming finds them, so a collection with expiries is always trimmed.
        guard length > changed.bytes + changed.bytes / 3 || changed.hasExpiringMembers else { return 0 }
        let appended = self.mark.length + bytes - self.trimmedAt
        guard appended * Self.trimRatio >= limits.pieceBytes || length > limits.urgentJournalBytes else { return 0 }
        return max(limits.pieceBytes, bytes * Self.trimRatio)
    }

    /// Plans the removal of about `bytes` of the oldest entries. Returns nil if that reads more than `workBytesMax`.
    private func step(
        dropping bytes: Int, of changed: Collection, _ limits: CollectionLimits, _ removalTime: UInt64,
        _ workBytesMax: Int
    ) -> Step? {
        var step = Step(start: self.start)
        guard bytes > 0 else { return step }
        var isTooMuch = false
        // The keys handled so far. A damaged journal can repeat a member, but the new entry must not.
        var taken: Set<ByteBuffer> = []
        self.entries.visit { entry, encoded in
            isTooMuch = step.start.length - self.start.length + encoded.readableBytes > workBytesMax
            guard !isTooMuch, let members = Collection.members(putBy: entry),
                let next = step.start.advanced(over: encoded)
            else { return false }
            for old in members {
                guard let member = changed.member(old.key), member.origin == old.origin, taken.insert(old.key).inserted
                else { continue }
                if member.isLive(at: removalTime) {
                    step.copied.append(member)
                    step.copiedBytes += member.bytes
                } else {
                    step.expired.append(member.key)
                }
            }
            step.start = next
            return next.length - self.start.length < bytes && step.copiedBytes < limits.copiedBytesMax
        }
        return isTooMuch ? nil : step
    }
}
