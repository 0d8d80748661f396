import GyreBase
import GyreMessages
import GyreNode
import GyreStorage

/// Injected bugs in tombstone collection. Those of the disk are in `SimDisk`.
extension SimWorld {
    /// Injects the bugs that end a collection round early. When a node is told to finish its operations in flight, this
    /// forges the messages that report completion.
    func forgeAnswers(to message: PeerMessage, from leader: Int, at index: Int) throws(Violation) {
        guard let bug = self.options.plantedBug, case .tombstones(.finish(let round, _)) = message else { return }
        let others = self.members.map(\.index).filter { $0 != index }
        switch bug {
        case .collectWithoutMarkers:
            for other in others { try self.forge(.marker(round: round), from: other, to: index) }
        case .collectBesideHints, .collectUnderWay:
            let keepsHints = !self.nodes[index].disk.engine.hintBacklogs.isEmpty
            guard keepsHints == (bug == .collectBesideHints) else { return }
            for other in others { try self.forge(.marker(round: round), from: index, to: other) }
            try self.forge(.quiet(round: round), from: index, to: leader)
        default: break
        }
    }

    private func forge(_ message: TombstoneMessage, from: Int, to: Int) throws(Violation) {
        try self.feed(to, .peer(self.nodes[from].id, .tombstones(message)))
    }

    /// Changes a removal request so that it also removes rewritten keys or unlisted tombstones.
    func misread(_ request: StorageRequest, at index: Int) -> StorageRequest {
        guard case .remove(let tag, let objects) = request, let bug = self.options.plantedBug,
            objects.allSatisfy({ self.owners(of: $0.name, at: index).contains(index) })
        else { return request }
        let records = self.nodes[index].disk.engine.records
        func storedDigest(_ name: ObjectName, _ stored: StoredRecord) -> RecordDigest? {
            guard case .present(let record) = stored else { return nil }
            if bug == .collectRewritten { return objects.contains { $0.name == name } ? record.digest : nil }
            return record.versionCount == 0 ? record.digest : nil
        }
        guard bug == .collectRewritten || bug == .collectUnlisted else { return request }
        return .remove(tag, records.compactMap { name, stored in storedDigest(name, stored).map { (name, $0) } })
    }

    /// Falsifies a message: it replaces a node's tombstone list with another owner's, or strips revocations from user
    /// records.
    func misquoted(_ message: PeerMessage) -> PeerMessage {
        if self.options.plantedBug == .forgetTakings, case .access(let users) = message {
            return .access(self.withoutTakings(users))
        }
        guard self.options.plantedBug == .collectUnasked,
            case .tombstones(.listed(let round, let marks, let last)) = message
        else { return message }
        defer { self.listed = (round, marks) }
        guard let other = self.listed, other.round == round else { return message }
        return .tombstones(.listed(round: round, marks: other.marks, last: last))
    }
}
