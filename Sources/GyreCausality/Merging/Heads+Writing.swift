public import GyreBase
public import NIOCore

/// A write is built in two steps. `prepare` uses the siblings (*heads*) that were read. `Siblings.stored` then
/// completes the write in the coordinator's storage engine, where its dot is known.
extension Heads {
    /// Adds to a put everything that it must carry forward from the heads that it supersedes. `date` is the put's write
    /// time. `birth` is the creation time if the put creates the key.
    public func prepare(
        _ metadata: inout VersionMetadata, _ value: inout ByteBuffer, context: VersionVector, date: HybridTime,
        birth: HybridTime, isRestore: Bool = false
    ) {
        var controls = Controls(given: metadata)
        self.complete(&controls, &metadata, &value, context: context, date: date, birth: birth, isRestore: isRestore)
        metadata = controls.added(to: metadata)
    }

    /// Like `prepare`, but leaves the control fields in `controls`, which must have those that the writer has given.
    fileprivate func complete(
        _ controls: inout Controls, _ metadata: inout VersionMetadata, _ value: inout ByteBuffer,
        context: VersionVector, date: HybridTime, birth: HybridTime, isRestore: Bool
    ) {
        let (told, isEnd, isAddition) = (controls.intent, controls.isEnd, controls.addition != nil)
        let kind = Collection.Kind(metadata)
        var intent = told ?? Intent()
        let continues =
            self.exists && self.kind == kind && !isEnd && !isRestore && !intent.has(.replaces)
            && (kind != nil || isAddition || intent.has(.keepsValue))
        let isSet = !continues && !isEnd && kind == nil && !isAddition
        // A writer that changes or deletes a collection that it has read has already included the `HiddenNumbers`.
        let hasThem = told != nil && (continues || isEnd && kind != nil)
        // A large collection keeps no `HiddenNumbers`.
        if !hasThem, kind != nil || isEnd, !intent.has(.settles), !metadata.isAppending, controls.trim == nil {
            self.carryNumbers(&metadata, &value, &intent, inherits: !isRestore)
        }

        var (counter, dates) = (self.counter, Lifetime(date))
        if continues, let found = self.lifetime {
            dates = found
            if intent.has(.adds) || isAddition { dates.date = date }
            if told == nil, isAddition, self.end != .max { intent.expiry = self.end }
            if intent.has(.keepsValue), self.isHyperLogLog { intent.set(.hyperLogLog) }
            if isAddition, !intent.has(.hyperLogLog), counter.value == nil,
                let text = self.carrier?.withoutStringJournal?.value
            {
                value = text
            }
        } else {
            counter.forget()
            let given = self.all.lazy.map(\.lifetime.given).max() ?? .zero
            if isSet { counter.base = nil } else { (dates.born, dates.given) = (birth, isEnd ? given : given.next) }
        }
        if intent.has(.replays), let merged = Lifetime(metadata) {
            // The writer has already merged these siblings with another region's version, so use its result.
            dates = merged
            counter = metadata.control(.tally).flatMap(Counter.init(encoded:)) ?? Counter()
        }
        if intent.has(.setsLifetime) || isRestore { dates.given = date }
        if intent.has(.endsAlone) { dates.given = .zero }
        (dates.hasNumbers, dates.hasHidden) = (intent.has(.hasNumbers), intent.has(.hasHidden))
        dates.listsHidden = intent.has(.listsHidden)
        dates.hasPermanentFields = intent.has(.hasPermanentFields)
        dates.isHyperLogLog = intent.has(.hyperLogLog)
        intent.set(.prepared)
        if !isSet || isRestore { controls.lifetime = dates }
        if kind == nil || isEnd, self.followsCollection || metadata.has(.seen) && isEnd || kind != nil {
            controls.seen = context
        }
        controls.isSummed = !isEnd && kind == nil && !isSet
        controls.counter = counter
        controls.origin = self.originField(of: metadata, intent, continues: continues, isSet: isSet)
        controls.intent = intent
    }

    /// The origins that a put inherits, or nil if it creates its value.
    private func originField(of put: VersionMetadata, _ intent: Intent, continues: Bool, isSet: Bool) -> ByteBuffer? {
        if intent.has(.replays) || isSet, let given = put.control(.origin) { return given }
        return continues || intent.has(.keepsOrigin) && self.exists ? self.originField : nil
    }

    private var followsCollection: Bool {
        self.all.contains { $0.kind != nil || $0.version.metadata.has(.seen) }
    }

    /// For a put of a whole collection or a delete marker, adds the counters of the members that it removes to `value`
    /// as `HiddenNumbers`. Also sets the flags of `intent` that follow from the collection.
    private func carryNumbers(
        _ metadata: inout VersionMetadata, _ value: inout ByteBuffer, _ intent: inout Intent, inherits: Bool
    ) {
        let writtenKind = Collection.Kind(metadata)
        guard let kind = writtenKind ?? self.kind ?? self.all.first(where: \.lifetime.hasNumbers)?.kind else { return }
        let found =
            inherits && self.all.contains { $0.kind == kind && $0.lifetime.hasNumbers } ? self.collection(kind) : nil
        guard found != nil || metadata.intent == nil,
            var members = writtenKind == nil ? Collection(kind) : Collection(kind, value, by: nil)
        else { return }
        if let found { members.hideNumbers(of: found) }
        intent.note(members)
        intent.set(.adds, if: members.hasNewMembers)
        intent.set(.hasPermanentFields, if: members.hasPermanentFields)
        guard members.hasHidden else { return }
        value = members.encodedWithHidden
        if writtenKind == nil { metadata = Counter.ending(kind) }
    }

    /// A put that replaces these siblings by one version with the same visible value and no `HiddenNumbers`. Nil if the
    /// siblings cannot be decoded.
    public var settlement: (metadata: VersionMetadata, value: ByteBuffer)? {
        let shown = self.shown()
        var intent = Intent(expiry: shown?.expiry?.milliseconds)
        intent.set(.settles)
        intent.set(.keepsValue)
        guard let shown else { return (Counter.ending.intending(intent), ByteBuffer()) }
        guard self.kind != nil else {
            return shown.withoutStringJournal.map { ($0.metadata.with([]).intending(intent), $0.value) }
        }
        guard let members = Collection(shown) else { return nil }
        intent.set(.hasNumbers, if: members.hasNumbers)
        return (shown.metadata.with([]).noting(fieldsOf: members).intending(intent), members.encoded)
    }
}

extension Siblings {
    /// The version to store for a put next to these siblings. A put that is not prepared yet is prepared here, from the
    /// local versions that it supersedes. Returns nil for a delete that has nothing to remove.
    public func stored(_ put: Version, seen: Seen, at now: WallTime, isDated: Bool, keepsSiblings: Bool = false)
        -> Version?
    {
        if put.metadata.isEmpty, self.versions.isEmpty, !isDated { return put }
        var (metadata, value, time) = (put.metadata, put.value, put.time)
        var controls = Controls(given: metadata)
        let others = self.versions.filter { !seen.covers($0.dot) }
        if controls.intent?.has(.prepared) == true {
            controls.add(prepared: metadata)
        } else {
            let covered = others.isEmpty ? self.versions : self.versions.filter { seen.covers($0.dot) }
            let all = Heads(self.versions, at: now, keepsSiblings: keepsSiblings)
            let context =
                if case .given(let given) = seen { given } else { seen == .overwrite ? self.context : VersionVector() }
            if metadata.isEnding {
                let isKnown = self.context.descends(from: context)
                if isKnown, covered.allSatisfy(\.isEnded) { return nil }
                // This owner missed a write, possibly of a collection. Make `prepare` store the delete's context.
                if !isKnown { metadata = metadata.replacing([.seen], by: [(.seen, ByteBuffer())]) }
            }
            let heads =
                covered.count == self.versions.count ? all : Heads(covered, at: now, keepsSiblings: keepsSiblings)
            if !isDated { time = max(time, all.latest?.next ?? .zero) }
            var date = time
            // A restored version keeps its original time for display, but merges as if written now. Otherwise a delete
            // marker that some owner still stores would hide it. The exception is a newer concurrent client write,
            // which must win over the restore.
            if isDated, !others.contains(where: { !$0.isEnded && $0.time > time }) {
                date = HybridTime(afterReading: all.latest, at: now)
            }
            heads.complete(&controls, &metadata, &value, context: context, date: date, birth: date, isRestore: isDated)
        }
        let intent = controls.intent.take()
        if let field = controls.addition.take(), let change = field.peekInteger(as: Int64.self) {
            // Continue from this coordinator's newest total, which may be in a sibling that the put has not seen.
            for other in others {
                controls.counter.join(Counter(other).parts(newerThan: controls.counter, of: put.dot.node))
            }
            controls.counter.addAnew(change, by: put.dot)
            if intent?.has(.hyperLogLog) != true, let sum = controls.counter.value, sum != Counter.number(value) {
                value = ByteBuffer(string: String(sum))
            }
        }
        metadata = controls.added(to: metadata)
        if metadata.isEnding {
            return Version(dot: put.dot, time: time, expiry: .ended, metadata: metadata, value: value)
        }
        // Store `HiddenNumbers` in a journal, so that `withoutJournals` removes them for clients.
        if intent?.has(.hasHidden) == true, metadata.appendsTo == nil { metadata = metadata.appending(to: .start) }
        let expiry =
            intent?.expiry.map { WallTime(milliseconds: $0) } ?? (intent?.has(.settles) == true ? nil : put.expiry)
        let version = Version(dot: put.dot, time: time, expiry: expiry, metadata: metadata, value: value)
        return others.isEmpty || metadata.isAppending
            ? version : Collection.stored(version, beside: others, byRules: true)
    }
}
