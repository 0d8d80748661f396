import GyreAdmin
import GyreBase
import GyreClient
import GyreMembership
import GyreMessages
import GyreReports
import NIOCore
import Synchronization

/// The nodes to which a backup reports its state, and from which it requests the lease on its destination.
final class BackupAudience: Sendable {
    private static let timeoutSeconds: Int64 = 2
    private static let majorityWaitMax = Duration.seconds(15)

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

    /// Repeats `question` until a majority of the members has answered, or until `isEnough` accepts an answer.
    func askMajority<Asked: Question>(_ question: Asked, orUntil isEnough: (Asked.Answer) -> Bool = { _ in false })
        async throws -> [Asked.Answer]
    {
        let start = ContinuousClock.now
        while true {
            let answers = await self.ask(question)
            // The failures are reported below, if they prevent a majority.
            let values = answers.compactMap { try? $0.result.get() }
            let voters = self.voters
            let count = answers.count { $0.failure == nil && voters.contains($0.member.node) }
            if count * 2 > voters.count || values.contains(where: isEnough) { return values }
            guard ContinuousClock.now - start < Self.majorityWaitMax else {
                throw GyreError(
                    .unavailable,
                    "a backup must be recorded by more than half of the nodes, but only \(count) of \(voters.count) "
                        + "are available: \(answers.compactMap(\.failure).first?.message ?? "no response")",
                    try: "run 'gyre status' to see which nodes are down")
            }
            try await Task.sleep(for: .milliseconds(300))
        }
    }

    /// The merged ledgers of a majority of the members, or of fewer if `isEnough` accepts one of them.
    func ledger(orUntil isEnough: (BackupLedger) -> Bool = { _ in false }) async throws -> BackupLedger {
        let answers = try await self.askMajority(BackupsQuestion()) { isEnough($0.ledger) }
        return answers.reduce(into: BackupLedger()) { $0.merge($1.ledger, at: $1.now) }
    }

    private var voters: Set<NodeID> { Set(self.members.filter { $0.state != .joining }.map(\.node)) }

    /// Counts the responses to a lease request. A joining node has no vote, but its refusal counts.
    func votes(in answers: [MemberAnswer<BackupNotice.Answer>]) -> LeaseVotes {
        let voters = self.voters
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
