import GyreBase
import GyreClient
import GyreInquiries
import GyreMembership
import GyreMessages
import GyreReports
import NIOCore
import Synchronization

/// The nodes to which a backup reports its state, and from which it requests the lease on its destination.
final class BackupAudience: Sendable {
    private static let timeoutSeconds: Int64 = 2

    private let client: GyreClient
    private let known: Mutex<[MemberRecord]>

    init(_ client: GyreClient, _ status: ClusterStatus) {
        self.client = client
        self.known = Mutex(status.members.filter { $0.state != .removed })
    }

    /// The members that have not been removed.
    var members: [MemberRecord] { self.known.withLock { $0 } }

    /// Updates the member list with nodes that have joined or left. The list is unchanged if no node responds.
    func refresh() async {
        guard let report = try? await self.client.freshReport(until: .now() + .seconds(Self.timeoutSeconds)) else {
            return
        }
        self.known.withLock { members in
            for record in report.members.map(\.record) {
                let old = members.first { $0.node == record.node }
                members.removeAll { $0.node == record.node }
                members.append(old?.merged(with: record) ?? record)
            }
            members.removeAll { $0.state == .removed }
        }
    }

    /// Sends `question` concurrently to all members.
    func ask<Asked: Question>(_ question: Asked) async -> [MemberAnswer<Asked.Answer>] {
        let members = self.members
        let timeout = Duration.seconds(Self.timeoutSeconds)
        return await withTaskGroup(of: MemberAnswer<Asked.Answer>.self) { group in
            for member in members {
                group.addTask { await self.client.inquire(question, of: member, timeout: timeout) }
            }
            return await group.reduce(into: []) { $0.append($1) }
        }
    }

    /// Counts the responses to a lease request. A joining node has no vote, but its refusal counts.
    func votes(in answers: [MemberAnswer<BackupNotice.Answer>]) -> LeaseVotes {
        let voters = Set(self.members.filter { $0.state != .joining }.map(\.node))
        var votes = LeaseVotes(voters: voters.count)
        for answer in answers {
            guard case .success(let value) = answer.result else { continue }
            if let busy = value.busyMilliseconds {
                votes.refusals.append(.milliseconds(min(busy, BackupNotice.leaseMilliseconds)))
            } else if voters.contains(answer.member.node) {
                votes.grants += 1
            }
        }
        return votes
    }
}

extension MemberAnswer {
    /// The error that kept the member from answering, or nil if it answered.
    var failure: GyreError? {
        if case .failure(let error) = self.result { error } else { nil }
    }
}
