import GyreBase
import GyreCausality
import GyreMessages
import NIOCore

/// Reads the segments of long lists for commands, and stores new segments before the commit that references them
/// (docs/internals/collections.md#long-lists).
extension Execution {
    /// A list that gets new references to segments.
    private struct ListChange {
        let name: ObjectName
        let list: Collection
        /// The ranks of the members to seal (move into new segments). Empty if the list references only existing
        /// segments.
        let sealedRanks: [Range<Int>]
    }

    private static let restAfterFailure = TimeSpan.seconds(10)

    // MARK: - Reading

    /// Reads the segments in `transaction.missing` and resumes the paused work. If the read fails, the commands that
    /// need the segments reply with that failure.
    public func readSegments() {
        self.read(segments: self.transaction.missing.takeAll()) { result in
            switch result {
            case .success(let keys): for key in keys { self.transaction.add(key) }
            case .failure(let failure):
                guard self.interruption.take() == nil else { return self.retry() }
                self.transaction.segments.failure = failure
            }
            self.resume()
        }
    }

    func read(segments names: [ObjectName], then: @escaping (Result<[KeyState], Failure>) -> Void) {
        self.keepLocksWhilePaused()
        var (found, failure) = ([KeyState](), Failure?.none)
        var room = Reservation(in: self.executor.memory)
        Fanout.run(names.count, bringingValues: true) { place, fanout in
            self.executor.segments.read(names[place]) { result in
                switch result {
                // The first segment is always accepted, so that a node without free memory can still drain a queue.
                case .success(let key) where found.isEmpty || room.grow(by: key.bytes): found.append(key)
                case .success: failure = .overloaded
                case .failure(let error): failure = error
                }
                if failure != nil { fanout.stop() }
                fanout.end(bytes: found.last?.bytes ?? 0)
            }
        } finish: {
            room.bytes = 0
            self.forwardAt = self.executor.store.instant
            // Without a lock, the segment may have been deleted since the list was read, so read the list again.
            if failure == .missingSegment, self.way == .unlocked, self.attempts < 2 { self.interruption = .again }
            let result: Result<[KeyState], Failure> = failure.map { .failure($0) } ?? .success(found)
            // Cached segments are returned synchronously, so yield from time to time to bound the recursion.
            self.segmentReads += 1
            if self.segmentReads % 16 == 0 { self.executor.store.goOnLater { then(result) } } else { then(result) }
        }
    }

    // MARK: - Sealing

    /// Prepares long lists for the commit: registers them as users of their segments (see `SegmentSweep`), and moves
    /// elements into new segments. Returns false, without calling `commit`, if no list needs this.
    func preparesLists(then commit: @escaping () -> Void) -> Bool {
        let store = self.executor.store
        var lists: [ListChange] = []
        for place in self.transaction.keys.indices where self.transaction.keys[place].kind == .list {
            let key = self.transaction.keys[place]
            guard let list = key.changedMembers else { continue }
            let ranks = self.ranksToSeal(in: list, of: key)
            guard !ranks.isEmpty || list.sums.new > 0 else { continue }
            lists.append(ListChange(name: key.name, list: list, sealedRanks: ranks))
        }
        guard !lists.isEmpty else { return false }
        if !self.maySeal {
            self.end(.key(.needsOwners))
        } else if !lists.allSatisfy({ store.showsOne($0.name) }) || !store.commitsAtomically(self.names) {
            self.giveUpSealing()
        } else if case .atomic = self.way {
            self.prepare(lists[...], then: commit)
        } else {
            self.mode.formUnion([.exclusive, .atomic])
            self.beginAgain()
        }
        return true
    }

    private func ranksToSeal(in list: Collection, of key: KeyState) -> [Range<Int>] {
        let rule = self.executor.sealingRule
        let isResting = self.executor.store.instant < self.executor.segments.restsUntil
        guard self.maySeal, !isResting || list.bytes > Collection.bytesMax else { return [] }
        guard let rights = self.transaction.sealingTable?.rights(in: key.name.bucket), rights.isLinked else {
            return rule.isDue(list) ? [0..<list.count(at: 0)] : []
        }
        return rights.ranksToSeal(in: list, unsealedBefore: key.journal?.all.unsealedBytes ?? 0, rule: rule)
    }

    /// Runs the commands again without moving elements into segments. A command then fails individually if the list's
    /// own record is full.
    private func giveUpSealing() {
        self.maySeal = false
        self.executor.segments.restsUntil = self.executor.store.instant.advanced(by: Self.restAfterFailure)
        self.beginAgain()
    }

    private func prepare(_ lists: ArraySlice<ListChange>, then: @escaping () -> Void) {
        guard let change = lists.first else { return then() }
        let name = change.name
        let list = change.list
        let seals = !change.sealedRanks.isEmpty
        let named = Set(list.segments.map(\.id.family))
        // Skip the families that the list already references, because it is still in their registries.
        var families = list.sums.new > 0 ? named.sorted() : []
        let family = self.executor.family(toSeal: name, referenced: named)
        if seals, !named.contains(family) { families.append(family) }
        var areRegistered = true
        Fanout.run(families.count) { place, fanout in
            self.executor.change(SegmentID.registry(of: families[place])) { registry in
                _ = try registry.change(.hash) { $0.put(name.registryField) }
                return true
            } then: {
                if !$0 { areRegistered = false }
                fanout.end()
            }
        } finish: {
            guard areRegistered else { return self.giveUpSealing() }
            guard seals else { return self.prepare(lists.dropFirst(), then: then) }
            self.executor.cache.discard(list)
            self.seal(name, into: family, Sealing(list, ranks: change.sealedRanks, by: self.executor.sealingRule)) {
                self.prepare(lists.dropFirst(), then: then)
            }
        }
    }

    private func seal(_ name: ObjectName, into family: UInt64, _ sealing: consuming Sealing, then: @escaping () -> Void)
    {
        var sealing = sealing
        let writes = self.executor.store.safeWrites(like: name)
        let id = self.executor.newSegment(in: family, writes: writes)
        guard let value = sealing.next(as: id) else {
            self.transaction.bind([name])
            self.transaction.key.replaceMembers(with: sealing.head)
            return then()
        }
        let put = id.put(
            value, self.executor.nextID(), writes: writes,
            need: self.transaction.additions == 0 ? .update : .addition)
        self.executor.segments.ask(put) { response in
            self.forwardAt = self.executor.store.instant
            if case .stored = response {
                self.seal(name, into: family, sealing, then: then)
            } else {
                self.giveUpSealing()
            }
        }
    }
}
