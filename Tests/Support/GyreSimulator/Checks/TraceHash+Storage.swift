import GyreBase
import GyreCausality
import GyreStorage
import NIOCore

/// Adds storage requests to the hash. An object is represented by its token, which is a hash of its name.
extension TraceHash {
    mutating func record(_ request: StorageRequest) {
        self.record(request.tag.rawValue)
        switch request {
        case .read(_, let name, let depth): self.record(60, name.token.rawValue, depth.word)
        case .update(_, let name, let update):
            self.record(61, name.token.rawValue)
            self.record(update)
        case .merge(_, let name, let record, _, let receivedAt, let check):
            self.record(62, name.token.rawValue, StableHash.xxh3(record), receivedAt.word)
            self.record(request.isBackground.word, request.isPreparedMerge.word, (check != nil).word)
        case .heal(_, let name, let record): self.record(63, name.token.rawValue, StableHash.xxh3(record))
        case .lease(_, let ceiling): self.record(64, ceiling)
        case .keep(_, let document, let bytes): self.record(65, UInt64(document.rawValue), StableHash.xxh3(bytes))
        case .transactions(_, let changes):
            for (key, value) in changes.records {
                self.record(66, StableHash.xxh3(key), value.map { StableHash.xxh3($0) } ?? 0)
            }
        case .changes(_, let request): self.record(request)
        case .figures: self.record(67)
        case .checkpoint(_, .add(let trees)):
            for tree in trees { self.record(68, StableHash.xxh3(tree)) }
        case .checkpoint: self.record(68)
        case .hint(_, let request): self.record(request)
        case .list(_, let range):
            self.record(69, range.after.word, UInt64(range.countMax), UInt64(range.bytesMax))
            self.record(range.isOrdered.word, range.shape.word, range.overBefore.word)
            for run in range.runs { self.record(run.lowerBound.rawValue, run.upperBound.rawValue) }
        case .collect(_, let name, let expiredBefore, let datedSince, let retires):
            self.record(70, name.token.rawValue, expiredBefore.milliseconds, datedSince.word)
            self.record(retires.word)
        case .endings(_, let range): self.record(range)
        case .index(_, let range, let countMax):
            self.record(94, StableHash.xxh3(range.lower), range.isReversed.word, UInt64(countMax))
        case .remove(_, let objects):
            for (name, digest) in objects { self.record(71, name.token.rawValue, digest?.rawValue ?? 0) }
        case .view(_, let number, let request):
            self.record(72, number)
            self.record(request)
        }
    }

    private mutating func record(_ update: Update) {
        switch update {
        case .put(let version, let seen, let ifAbsent, let now, _, _, let byRules, _, let proposal, _):
            self.record(73, version.dot.node.rawValue, version.dot.counter, version.time.rawValue)
            self.record(version.value)
            self.record(version.expiry.word, now.milliseconds, ifAbsent.word, byRules.word)
            self.record(proposal?.ballot.number ?? 0)
            self.record(seen)
        case .delete(let seen, let now, _):
            self.record(74, now.milliseconds)
            self.record(seen)
        }
    }

    private mutating func record(_ seen: Seen) {
        guard case .given(let context) = seen else { return self.record((seen == .blind).word) }
        for entry in context.entries { self.record(entry.node.rawValue, entry.counter) }
    }

    private mutating func record(_ request: HintRequest) {
        switch request {
        case .keep(let target, let name, let record, _):
            self.record(75, target.rawValue, name.token.rawValue, StableHash.xxh3(record))
        case .update(let target, let name, let update, _):
            self.record(76, target.rawValue, name.token.rawValue)
            self.record(update)
        case .read(let target, let name, let depth): self.record(77, target.rawValue, name.token.rawValue, depth.word)
        case .list(let target, let after, let countMax, _):
            self.record(78, target.rawValue, after.word, UInt64(countMax))
        case .drop(let target, let name, let digest):
            self.record(79, target.rawValue, name.token.rawValue, digest?.rawValue ?? 0)
        }
    }

    private mutating func record(_ request: LogRequest) {
        switch request {
        case .turn(let epoch): self.record(80, epoch)
        case .note(let names, let time):
            for entry in names { self.record(81, entry.name.token.rawValue, time.milliseconds) }
        case .trim(let before): self.record(82, before)
        case .read(let from, let bytes): self.record(83, from, UInt64(bytes))
        }
    }

    private mutating func record(_ range: EndingRange) {
        switch range {
        case .tombstones(let from, let after, let countMax):
            self.record(84, from.rawValue, after.word, UInt64(countMax))
        case .expired(let from, let before, let countMax):
            self.record(85, from?.ending.rawValue ?? 0, before.milliseconds, UInt64(countMax))
        case .passed(let from, let before, let countMax):
            self.record(86, from.ending.rawValue, before.milliseconds, UInt64(countMax))
        }
    }

    private mutating func record(_ request: ViewRequest) {
        switch request {
        case .open: self.record(87)
        case .close: self.record(88)
        case .list(let range):
            self.record(89, range.first.rawValue, range.last.rawValue, range.after.word)
            self.record(range.target?.rawValue ?? 0, range.wantsRecords.word)
        case .read(let names, _):
            for name in names { self.record(90, name.token.rawValue) }
        case .storedPartitions: self.record(91)
        case .hintedPartitions(let after, _): self.record(92, after?.rawValue ?? 0)
        case .transactions(let after, _, _): self.record(93, after.map { StableHash.xxh3($0) } ?? 0)
        }
    }
}

extension ObjectName? {
    fileprivate var word: UInt64 { self?.token.rawValue ?? 0 }
}

extension ReadDepth {
    fileprivate var word: UInt64 {
        switch self {
        case .digest: 0
        case .record: 1
        case .head: 2
        case .headDigest: 3
        case .tail(let mark): 4 + UInt64(mark.length)
        }
    }
}

extension ListShape {
    fileprivate var word: UInt64 {
        switch self {
        case .digests: 0
        case .heads: 1
        case .brief: 2
        case .records: 3
        case .unverifiedHeads: 4
        }
    }
}
