package import GyreBase
import GyreCausality
package import GyreMessages

extension PeerMessage {
    /// The message to send to a peer that reads `format`; nil if nothing is sent.
    ///
    /// A peer that does not support locks is asked for a digest instead, and its answer counts as a grant. Such a peer cannot
    /// prevent two nodes from holding the same lock.
    package func downgraded(to format: FormatVersion) -> PeerMessage? {
        if format < .exactExpiry, let older = self.withoutExactExpiry { return older.downgraded(to: format) }
        if format < .openPromises, let older = self.withoutOpenPromises { return older.downgraded(to: format) }
        switch self {
        case .traced(let trace, let question):
            guard let known = question.downgraded(to: format) else { return nil }
            return format < .traces ? known : .traced(trace, known)
        case .lock(.acquire(let tag, _, let name)) where format < .locks:
            return .fetch(tag: tag, name: name, whole: false)
        case .lock where format < .locks, .clocks where format < .locks: return nil
        case .clocks(let wall, let hybrid, _) where format < .safeguards:
            return .clocks(wall: wall, hybrid: hybrid)
        case .clockProbe where format < .openPromises: return nil
        case .cut where format < .backupCuts: return nil
        case .forward(_, _, let request) where format < .backupCuts && request.isCut: return nil
        case .forward(let tag, let milliseconds, .write(let write)) where format < .openPromises && write.isDelegable:
            let request = ClientRequest.write(write).delegable(false)
            return Self.forward(tag: tag, timeoutMilliseconds: milliseconds, request).downgraded(to: format)
        case .repair(let message) where format < message.firstFormat: return nil
        case .forward(let tag, let milliseconds, .admin(.relay(_, let request)))
        where format < .inquiries:
            if case .inquire = request { return nil }
            return Self.forward(tag: tag, timeoutMilliseconds: milliseconds, .admin(request)).downgraded(to: format)
        case .ring(let message) where format < message.format: return nil
        case .forward(_, _, .admin(.ring(let request))) where format < request.format,
            .forward(_, _, .admin(.relay(_, .ring(let request)))) where format < request.format:
            return nil
        case .strictness where format < .ballots, .region where format < .regions: return nil
        case .region(let message): return message.downgraded(to: format).map(Self.region)
        case .buckets(let message): return message.downgraded(to: format).map(Self.buckets)
        case .access(let message): return format >= max(.access, message.firstFormat) ? self : nil
        case .forwarded(let tag, .failed(.readOnly(let home, _))) where format < .regionReplay:
            return .forwarded(tag: tag, .failed(.readOnly(home)))
        case .transaction(let id, let message): return message.downgraded(to: format).map { .transaction(id, $0) }
        case .replicate(let tag, let name, let record, _, _) where format < .safeguards:
            return .replicate(tag: tag, name: name, record: record)
        case .forward(let tag, let milliseconds, let request)
        where format < .safeguards && request.dependsOnFormat:
            let downgraded = request.downgraded(to: format)
            return Self.forward(tag: tag, timeoutMilliseconds: milliseconds, downgraded).downgraded(to: format)
        case .tombstones(.finishFor(let round, _)) where format < .transactions:
            return Self.tombstones(.finish(round: round)).downgraded(to: format)
        case .lock(.promise) where format < .ballots,
            .lock(.outbid) where format < .ballots,
            .lock(.floor) where format < .ballots,
            .lock(.withdraw) where format < .ballots:
            return nil
        case .lock(.renew) where format < .renewals: return nil
        case .tombstones where format < .tombstoneGC: return nil
        case .published where format < .messages: return nil
        case .forward(_, _, .admin(.access)) where format < .access,
            .forward(_, _, .admin(.login)) where format < .access:
            return nil
        case .forward(let tag, let milliseconds, .write(.put(var put))) where format < .locks:
            put.time = nil
            return .forward(tag: tag, timeoutMilliseconds: milliseconds, .put(put))
        case .forward(_, _, .admin(.moment)) where format < .tombstoneGC,
            .forward(_, _, .admin(.clear)) where format < .tombstoneGC:
            return nil
        case .list(let tag, var question) where format < .tombstoneGC:
            question.scope = .held
            return .list(tag: tag, question)
        case .fetchTail(let tag, let name, _) where format < .journals:
            return .fetch(tag: tag, name: name, whole: true)
        case .forward(let tag, let milliseconds, .get(var get)) where format < .journals:
            get.journal = nil
            return .forward(tag: tag, timeoutMilliseconds: milliseconds, .get(get))
        default: return self
        }
    }

    /// This message for a peer older than `FormatVersion.exactExpiry`; nil if it needs no change.
    private var withoutExactExpiry: PeerMessage? {
        guard case .forward(let tag, let milliseconds, let request) = self, request.hasExactExpiry else { return nil }
        return .forward(tag: tag, timeoutMilliseconds: milliseconds, request.withoutExactExpiry)
    }

    /// This message for a peer older than `FormatVersion.openPromises`; nil if it needs no change.
    private var withoutOpenPromises: PeerMessage? {
        switch self {
        case .fetched(let tag, let outcome, let promised) where promised > .zero: return .fetched(tag: tag, outcome)
        case .replicate(let tag, let name, let record, let need, .reaffirmation):
            return .replicate(tag: tag, name: name, record: record, need: need, role: .confirmation)
        case .exchange(let tag, let step, let partition, .gatedRoot(let root)):
            return .exchange(tag: tag, step: step, partition: partition, .root(root))
        case .forward(let tag, let milliseconds, .get(var get)) where get.hasExpiringFields:
            get.hasExpiringFields = false
            return .forward(tag: tag, timeoutMilliseconds: milliseconds, .get(get))
        default: return nil
        }
    }
}

extension GossipMessage {
    /// The oldest format whose nodes may receive this message. Origins are never stripped, because an older node would
    /// send the records back without them, and so restore records that were forgotten.
    fileprivate var firstFormat: FormatVersion {
        if case .recordsWithOrigins = self { .recordOrigins } else { .first }
    }
}

extension GossipMessage<BucketRecord> {
    fileprivate func downgraded(to format: FormatVersion) -> BucketMessage? {
        guard format >= self.firstFormat else { return nil }
        guard format < .regionReplay, case .records(let records, let wantsRest) = self else { return self }
        return .records(records.map(\.withoutPropertyVersions), wantsRest: wantsRest)
    }
}

extension RepairMessage {
    /// The oldest format whose nodes understand this message.
    fileprivate var firstFormat: FormatVersion {
        switch self {
        case .missed: .safeguards
        case .askGaps, .gaps, .storedLease: .gaps
        default: .first
        }
    }
}

extension RegionMessage {
    fileprivate func downgraded(to format: FormatVersion) -> RegionMessage? {
        switch self {
        case .copyRefused(let reason, _, _) where format < .clusterIdentity:
            // Omit `by`, which would make the receiver unlink its whole region. An older node opens links before it has
            // contacted its own region, so one node with a copied disk could otherwise unlink a healthy region.
            return .refused(reason: reason, by: nil)
        case .check, .askBacklog, .backlog: return format < .clusterIdentity ? nil : self
        case .changes(let tag, let records, _) where format < .regionReplay: return .records(tag: tag, records)
        case .mergedWithGaps(let tag, let unmerged, _) where format < .regionReplay:
            return .merged(tag: tag, but: unmerged)
        case .flush(let tag, let table, let homes) where format < .regionReplay:
            return .flush(tag: tag, table: table, homes: homes.map(\.withoutPropertyVersions))
        case .fills where format < .regionReplay: return nil
        default: return self
        }
    }
}

extension TransactionMessage {
    fileprivate func downgraded(to format: FormatVersion) -> TransactionMessage? {
        guard format >= .transactions else { return nil }
        switch self {
        case .vote, .validated, .declined: return format < .fastCommits ? nil : self
        case .locked(let round, let count, let grant, _, _?) where format < .safeguards:
            return .locked(round: round, count: count, grant: grant, dot: nil)
        case .prepare(let grant, let parties, let records, _) where format < .safeguards:
            return .prepare(grant: grant, parties, records)
        default: return self
        }
    }
}
