import GyreBase
package import GyreMessages

extension PeerMessage {
    /// What a peer that speaks protocol `version` is told in place of this message; nil for nothing.
    ///
    /// A peer that knows no claims is asked for a digest instead, whose answer counts as a grant: it is trusted not to be asked by two
    /// at once.
    package func spoken(in version: UInt16) -> PeerMessage? {
        switch self {
        case .traced(let trace, let question):
            guard let known = question.spoken(in: version) else { return nil }
            return version < WireLimits.tracedVersion ? known : .traced(trace, known)
        case .lock(.acquire(let tag, _, let name)) where version < WireLimits.lockVersion:
            return .fetch(tag: tag, name: name, whole: false)
        case .lock where version < WireLimits.lockVersion, .clocks where version < WireLimits.lockVersion:
            return nil
        case .clocks(let wall, let hybrid, _) where version < FormatVersion.safeguards.rawValue:
            return .clocks(wall: wall, hybrid: hybrid)
        case .repair(.missed) where version < FormatVersion.safeguards.rawValue: return nil
        case .forward(let tag, let milliseconds, .admin(.relay(_, let request)))
        where version < FormatVersion.inquiries.rawValue:
            if case .inquire = request { return nil }
            return Self.forward(tag: tag, timeoutMilliseconds: milliseconds, .admin(request)).spoken(in: version)
        case .ring(let message) where version < message.format.rawValue: return nil
        case .forward(_, _, .admin(.ring(.replicas))) where version < FormatVersion.replicas.rawValue: return nil
        case .region where version < FormatVersion.regions.rawValue: return nil
        case .transaction where version < FormatVersion.transactions.rawValue: return nil
        case .transaction(let id, .locked(let round, let count, let grant, _, _?))
        where version < FormatVersion.safeguards.rawValue:
            return .transaction(id, .locked(round: round, count: count, grant: grant, dot: nil))
        case .transaction(let id, .prepare(let grant, let parties, let records, _))
        where version < FormatVersion.safeguards.rawValue:
            return .transaction(id, .prepare(grant: grant, parties, records))
        case .replicate(let tag, let name, let record, _) where version < FormatVersion.safeguards.rawValue:
            return .replicate(tag: tag, name: name, record: record)
        case .forward(let tag, let milliseconds, let request)
        where version < FormatVersion.safeguards.rawValue && request.diskNeed != .addition:
            return Self.forward(tag: tag, timeoutMilliseconds: milliseconds, request.spoken(in: version))
                .spoken(in: version)
        case .tombstones(.finishFor(let round, _)) where version < FormatVersion.transactions.rawValue:
            return Self.tombstones(.finish(round: round)).spoken(in: version)
        case .lock(.renew) where version < FormatVersion.renewals.rawValue: return nil
        case .tombstones where version < WireLimits.deletionVersion,
            .published where version < WireLimits.messageVersion:
            return nil
        case .access where version < WireLimits.accessVersion,
            .forward(_, _, .admin(.access)) where version < WireLimits.accessVersion,
            .forward(_, _, .admin(.login)) where version < WireLimits.accessVersion:
            return nil
        case .forward(let tag, let milliseconds, let request)
        where version < FormatVersion.safeguards.rawValue && request.skipsClientLimits:
            let limited = Self.forward(tag: tag, timeoutMilliseconds: milliseconds, request.withClientLimits)
            return limited.spoken(in: version)
        case .forward(let tag, let milliseconds, .write(.put(var put))) where version < WireLimits.lockVersion:
            put.time = nil
            return .forward(tag: tag, timeoutMilliseconds: milliseconds, .put(put))
        case .forward(_, _, .admin(.moment)) where version < FormatVersion.collection.rawValue,
            .forward(_, _, .admin(.clear)) where version < FormatVersion.collection.rawValue:
            return nil
        case .list(let tag, var question) where version < WireLimits.livingVersion:
            question.scope = .held
            return .list(tag: tag, question)
        case .fetchTail(let tag, let name, _) where version < FormatVersion.journals.rawValue:
            return .fetch(tag: tag, name: name, whole: true)
        case .forward(let tag, let milliseconds, .get(var get)) where version < FormatVersion.journals.rawValue:
            get.journal = nil
            return .forward(tag: tag, timeoutMilliseconds: milliseconds, .get(get))
        default: return self
        }
    }
}

extension ClientRequest {
    /// What a node that speaks protocol `version` is asked in place of this request. To an older one, every put is an addition.
    package func spoken(in version: UInt16) -> ClientRequest {
        guard version < FormatVersion.safeguards.rawValue, case .write(.put(var put)) = self else { return self }
        put.diskNeed = .addition
        return .put(put)
    }
}

extension ClientResponse {
    /// What a client that speaks protocol `version` is told in place of this answer: one that knows no refusal for want of permission is told
    /// that its request was bad, with the same reason. One that knows no rules is shown users without them, the ring without N, and buckets without homes.
    package func spoken(in version: UInt16) -> ClientResponse {
        if version < FormatVersion.replicas.rawValue, case .ring(var report) = self {
            report.state = report.state.withoutReplicas
            return .ring(report)
        }
        if version < FormatVersion.regions.rawValue, case .buckets(var report) = self {
            report.buckets = report.buckets.map(\.withoutHome)
            return .buckets(report)
        }
        if version < FormatVersion.rules.rawValue, case .access(var report) = self {
            for index in report.users.indices { report.users[index].rules = UserRules() }
            return .access(report)
        }
        guard version < WireLimits.accessVersion, case .failed(.denied(let reason)) = self else { return self }
        return .failed(.badRequest(reason))
    }
}
