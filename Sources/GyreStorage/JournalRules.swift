import GyreBase
public import GyreCausality
public import NIOCore

/// The rules for journals. A storage engine may keep earlier entries apart from the record, so the stored record and
/// the result may contain only a tail. If such a result has siblings, the engine must repeat the call with the whole
/// journal.
extension RecordRules {
    /// Appends a put to the stored journal. Returns nil unless the journal is the only version and is unchanged since
    /// the writer read it.
    static func append(_ put: Version, at mark: JournalMark, to siblings: Siblings, _ seen: Seen) -> Version? {
        guard siblings.versions.count == 1, let stored = siblings.versions.first, stored.journal == mark,
            seen.covers(stored.dot), stored.collectionKind == put.collectionKind
        else { return nil }
        return put.entry(after: mark)?.joined(behind: stored)
    }

    /// Merges two records of which at least one is a tail. Returns nil if neither is.
    static func mergeTails(_ stored: StoredRecord, _ theirs: Siblings, name: ObjectName) -> RecordDecision? {
        guard theirs.hasJournal else { return nil }
        guard case .present(let record) = stored, var mine = self.decoded(record.body) else {
            return theirs.hasTail ? RecordDecision(.refused(.behind(.start))) : nil
        }
        guard theirs.hasTail || mine.hasTail else { return nil }
        let only = mine.versions.count == 1 ? mine.versions.first : nil
        var versions: [Version] = []
        for version in theirs.versions {
            if let same = mine.versions.first(where: { $0.dot == version.dot && $0.metadata == version.metadata }) {
                versions.append(same)
            } else if let same = mine.versions.first(where: {
                $0.dot == version.dot && $0.isEnded != version.isEnded && $0.journal != nil
                    && $0.journal == version.journal
            }) {
                versions.append(version.with(metadata: version.metadata, value: same.value))
            } else if !mine.versions.contains(where: { $0.dot == version.dot }), !mine.adopts(version.dot, from: theirs)
            {
                // The merge drops this version, so its missing entries do not matter.
                versions.append(version)
            } else if let only, let longer = version.joined(behind: only) {
                versions.append(longer)
            } else if version.bytesMissing == 0 {
                versions.append(version)
            } else {
                return RecordDecision(.refused(.behind(only?.journal ?? .start)))
            }
        }
        let old = mine
        let result = mine.merge(theirs.with(versions: versions))
        guard result.changed else { return RecordDecision(.merged(record.digest, clash: result.clashed, change: nil)) }
        let merged = self.record(of: mine, name: name)
        let change = RecordChange(stored, after: merged, effect: .init(from: old, to: mine))
        return RecordDecision(.merged(merged.digest, clash: result.clashed, change: change), write: merged)
    }
}

extension ObjectRecord {
    /// A copy of this journal record with `entries` as its value.
    public func with(_ journal: Siblings, entries: ByteBuffer) -> ObjectRecord {
        ObjectRecord(
            body: journal.with(entries: entries).encoded, digest: self.digest, versionCount: 1,
            hasExpiry: self.hasExpiry)
    }

    /// The journal offset at which a read of `depth` must start, or nil if this record has all the entries it needs.
    public func startMissing(for depth: ReadDepth) -> Int? {
        switch depth {
        case .digest, .head, .headDigest: return nil
        case .record, .tail: break
        }
        guard Siblings.isJournal(self.body), let version = Siblings(journal: self.body)?.versions.first,
            let end = version.journal?.length
        else {
            return nil
        }
        let wanted = if case .tail(let mark) = depth { version.bytes(after: mark) } else { version.journalBytes }
        return wanted > version.value.readableBytes ? end - wanted : nil
    }

    /// This record with only the journal entries after `mark`, or only the page that `mark` requests.
    func tail(after mark: JournalMark) -> ByteBuffer {
        guard let journal = Siblings(journal: self.body), let version = journal.versions.first,
            var entries = version.last(version.bytes(after: mark))
        else { return self.body }
        if mark.isPage { entries = entries.readSlice(length: version.page(mark).count) ?? entries }
        return journal.with(entries: entries).encoded
    }
}
