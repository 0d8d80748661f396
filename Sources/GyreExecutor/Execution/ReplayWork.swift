import GyreBase
import GyreCausality
public import GyreMessages
import NIOCore

extension Executor {
    /// Merges what another region has sent into a collection, under the key's lock
    /// (docs/internals/regions.md#replaying-journals).
    public func replay(_ request: ReplayRequest, then: @escaping (ReplayOutcome) -> Void) {
        self.run(
            ReplayWork(request, store: self.store, then: then), on: [request.name],
            [.exclusive, .alone, .skipsAdmission])
    }
}

/// The executor's work for one `ReplayRequest`.
private final class ReplayWork: Work {
    private let request: ReplayRequest
    private unowned let store: any Store
    private let then: (ReplayOutcome) -> Void
    /// The outcome to report if the commit succeeds. Nil until `apply` has run.
    private var outcome: ReplayOutcome?

    init(_ request: ReplayRequest, store: any Store, then: @escaping (ReplayOutcome) -> Void) {
        self.request = request
        self.store = store
        self.then = then
    }

    func restart() { self.outcome = nil }

    func finish(_ error: ExecutionError?) {
        switch error {
        case nil: self.then(self.outcome ?? .failed)
        case .key: self.then(.notPossible)
        default: self.then(.failed)
        }
    }

    func apply(to transaction: inout Transaction) -> Progress {
        guard self.outcome == nil else { return .done }
        transaction.bind([self.request.name])
        self.outcome = .notPossible
        switch self.request.action {
        case .merge(let remote): return self.merge(remote, into: &transaction.key)
        case .joinSiblings: self.joinSiblings(of: &transaction.key)
        case .joinSiblingsAfterDelete where transaction.key.exists: self.joinSiblings(of: &transaction.key)
        case .joinSiblingsAfterDelete:
            if !transaction.key.isHollow { transaction.key.touch() }
            self.outcome = .stored
        }
        return .done
    }

    private func joinSiblings(of key: inout KeyState) {
        guard let kind = key.kind, kind != .list, !key.wasJournal, let members = try? key.collection(kind, byName: true)
        else { return }
        key.replay(members, KeyState.Replay(context: VersionVector(), head: nil))
        self.outcome = .stored
    }

    private func merge(_ remote: Siblings, into key: inout KeyState) -> Progress {
        guard let version = remote.versions.first, let local = key.stored?.version, let kind = key.kind, !key.wasLarge,
            let head = MergedHead(local, version, remoteContext: remote.context, at: WallTime(milliseconds: key.now)),
            var members = try? key.collection(kind, byName: true)
        else { return .done }
        members.see(key.context)
        let replay = KeyState.Replay(context: remote.context, head: head)
        switch version.entries(missingIn: key.context) {
        case .entries(let entries) where entries.readableBytes == 0:
            self.outcome = .known
            return .done
        case .entries(let entries) where entries.readableBytes <= CollectionCache.quickBytes:
            if members.join(entries: entries) { self.take(members, replay, into: &key) }
            return .done
        case .entries(let entries):
            return self.joinAside(members, replay) { $0.join(entries: entries) }
        case .earlierWrites, .everything:
            guard version.bytesMissing == 0 else {
                self.outcome = .lacksWrites(key.context)
                return .done
            }
            return self.joinAside(members, replay) { members in
                guard let whole = Collection(version) else { return false }
                members.join(whole: whole)
                return true
            }
        }
    }

    private func joinAside(
        _ members: Collection, _ replay: KeyState.Replay, _ join: @escaping @Sendable (inout Collection) -> Bool
    ) -> Progress {
        .paused { execution in
            execution.keepLocksWhilePaused()
            self.store.doAside { () -> Collection? in
                var joined = members
                return join(&joined) ? joined : nil
            } then: { joined in
                if let joined { self.take(joined, replay, into: &execution.transaction.key) }
                execution.resume()
            }
        }
    }

    /// Stores the merged members. An empty result is not stored, because that would be a delete that no client has
    /// made. Both versions then remain as siblings, which read as a missing key.
    private func take(_ members: Collection, _ replay: KeyState.Replay, into key: inout KeyState) {
        guard !members.isEmpty(at: key.now) else { return }
        var members = members
        members.see(replay.context)
        key.replay(members, replay)
        self.outcome = .stored
    }
}
