import GyreBase
import GyreCausality
import GyreMessages
import NIOCore

/// Deletes the segments that no list references any more. After a failure, the next sweep tries again.
///
/// The segments that one key has created form a *family*, whose *registry* is a hash of the lists that may reference
/// them. The proof of correctness is in docs/internals/collections.md#garbage-collection-of-segments.
final class SegmentSweep {
    private static let interval = TimeSpan.seconds(10)

    /// The state that one sweep passes to the next.
    private struct Notes {
        var unnamed: Set<SegmentID> = []
        /// The causal context of each registered key that had no TTL when it was read.
        var lasting: [ObjectName: VersionVector] = [:]
    }

    /// The sweep of one family.
    private final class Family {
        let number: UInt64
        var registry: KeyState?
        var holders: [ObjectName] = []
        /// The registered lists that reference a segment of this family.
        var busy: Set<ObjectName> = []
        var unnamed: Set<SegmentID> = []
        var due: [(id: SegmentID, context: VersionVector)] = []

        init(_ number: UInt64) { self.number = number }
    }

    private unowned let executor: Executor
    private var dueAt = Instant.start
    private var (last, notes) = (Notes(), Notes())
    private var families: [UInt64: Family] = [:]

    init(_ executor: Executor) { self.executor = executor }

    func onTick(at now: Instant) {
        guard now >= self.dueAt else { return }
        (self.last, self.notes, self.dueAt) = (self.notes, Notes(), .distantFuture)
        let store = self.executor.store
        if store.mayHaveKeys(in: SegmentID.bucket) {
            self.list(from: .start)
        } else {
            self.next()
        }
    }

    private func list(from: ListPosition) {
        self.executor.segments.ask(.list(ListRequest(bucket: SegmentID.bucket, from: from))) { response in
            guard case .listed(let page) = response else { return self.giveUp() }
            for key in page.names {
                let id = SegmentID(key: key)
                guard let number = id?.family ?? UInt64(String(buffer: key), radix: 16),
                    self.executor.store.isFirstOwner(of: SegmentID.registry(of: number))
                else { continue }
                if self.families[number] == nil { self.families[number] = Family(number) }
                if let id { self.families[number]?.unnamed.insert(id) }
            }
            if let next = page.next { return self.list(from: next) }
            // Wait for other regions, because their segments arrive before the list that references them.
            if self.families.isEmpty { self.next() } else { self.awaitRegions(then: self.next) }
        }
    }

    private func awaitRegions(then: @escaping () -> Void) {
        guard self.executor.store.isLinked else { return then() }
        self.executor.store.ask(.admin(.regionBarrier), timeout: .seconds(60)) {
            if $0 == .done { then() } else { self.giveUp() }
        }
    }

    private func giveUp() {
        (self.families, self.notes.lasting) = ([:], self.last.lasting.merging(self.notes.lasting) { $1 })
        self.next()
    }

    private func next() {
        guard let number = self.families.keys.min(), let family = self.families.removeValue(forKey: number) else {
            self.dueAt = self.executor.store.instant.advanced(by: Self.interval)
            return
        }
        self.read(SegmentID.registry(of: number)) { key in
            guard var key, key.exists, let fields = try? key.collection(.hash) else { return self.next() }
            family.registry = key
            fields.forEach(at: key.now) { field, pin in
                if let name = ObjectName(registryField: field, value: pin) { family.holders.append(name) }
                return true
            }
            if family.holders.count == fields.count(at: key.now) { self.look(at: family) } else { self.next() }
        }
    }

    private func look(at family: Family) {
        self.each(family.holders) { name, done in
            self.read(name) { done($0.map { self.note($0, in: family) } ?? false) }
        } then: {
            self.notes.unnamed.formUnion(family.unnamed)
            // Read each segment's context, so that the delete cannot remove a copy that a restore stores later.
            self.each(family.unnamed.intersection(self.last.unnamed).sorted { $0.name < $1.name }) { id, done in
                self.read(id.name, headOnly: true) { key in
                    if let key { family.due.append((id, key.context)) }
                    done(true)
                }
            } then: {
                let hasIdle = family.unnamed.isEmpty && family.busy.count < family.holders.count
                guard hasIdle || !family.due.isEmpty else { return self.next() }
                // Wait for other regions, because local locks do not wait for a transaction that has registered a list
                // there.
                self.awaitRegions { self.prove(family) }
            }
        }
    }

    private func prove(_ family: Family) {
        self.each(family.holders) { name, done in
            self.executor.change(
                name,
                { key in
                    key.touch()
                    return self.note(key, in: family)
                }, then: done)
        } then: {
            // Another region may have renamed a list before it received the writes above.
            self.awaitRegions { self.recheck(family) }
        }
    }

    /// Reads the lists again, because another region may have added segments to one without changing the registry.
    private func recheck(_ family: Family) {
        self.each(self.executor.store.isLinked ? family.holders : []) { name, done in
            self.read(name) { done($0.map { self.note($0, in: family) } ?? false) }
        } then: {
            self.confirm(family)
        }
    }

    private func confirm(_ family: Family) {
        self.executor.change(SegmentID.registry(of: family.number)) { registry in
            guard registry.version == family.registry?.version else { return false }
            for name in family.holders where family.unnamed.isEmpty && !family.busy.contains(name) {
                _ = try registry.change(.hash) { $0.remove(name.registryField, at: 0) }
            }
            return true
        } then: {
            if $0 { self.delete(family) } else { self.next() }
        }
    }

    private func delete(_ family: Family) {
        self.each(family.due.filter { family.unnamed.contains($0.id) }) { segment, done in
            let delete = DeleteRequest(id: self.executor.nextID(), name: segment.id.name, seen: .given(segment.context))
            self.executor.segments.ask(.delete(delete)) { _ in done(true) }
        } then: {
            self.next()
        }
    }

    /// Removes the segments that the list at `key` references from the family's candidates for deletion.
    ///
    /// Returns false if deleting is unsafe: the list cannot be decoded, its siblings are not merged by the `lww` rules,
    /// or the key may only have expired, so that a concurrent `PERSIST` or a corrected clock could bring it back.
    private func note(_ key: KeyState, in family: Family) -> Bool {
        var key = key
        let before = self.last.lasting[key.name]
        if key.expiry == nil { self.notes.lasting[key.name] = key.exists ? key.context : before ?? key.context }
        guard key.context != VersionVector() else { return true }
        guard self.executor.store.showsOne(key.name), key.exists || before ?? key.context != key.context else {
            return false
        }
        guard key.kind == .list else { return true }
        guard let list = try? key.list() else { return false }
        for segment in list.segments where segment.id.family == family.number {
            family.unnamed.remove(segment.id)
            family.busy.insert(key.name)
        }
        return true
    }

    private func read(_ name: ObjectName, headOnly: Bool = false, then: @escaping (KeyState?) -> Void) {
        self.executor.cache.read(GetRequest(name: name, reads: .quorum, primaryReads: .matching, headOnly: headOnly)) {
            then(try? $0.get())
        }
    }

    /// Runs `body` for each item, and calls `then` if all succeed. Otherwise the sweep skips to the next family.
    private func each<Item>(
        _ items: [Item], _ body: @escaping (Item, @escaping (Bool) -> Void) -> Void, then: @escaping () -> Void
    ) {
        var areDone = true
        Fanout.run(items.count) { place, fanout in
            body(items[place]) {
                if !$0 { areDone = false }
                fanout.end()
            }
        } finish: {
            if areDone { then() } else { self.next() }
        }
    }
}
