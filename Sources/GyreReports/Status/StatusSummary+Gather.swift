import GyreAdmin
import GyreBase
package import GyreClient
import GyreMembership
import GyreMessages

extension StatusSummary {
    /// Gathers the status of all members, and then sends follow-up queries for details. `timeout` applies to each of
    /// the two rounds. Set `namesKeys` only if the summary is shown to the client's own user.
    ///
    /// - Throws: if no node responds.
    package static func gather(_ client: GyreClient, timeout: Duration, namesKeys: Bool = false) async throws(GyreError)
        -> StatusSummary
    {
        let status = try await client.gatherStatus(timeout: timeout, acceptsMissingFigures: true)
        // These queries may fail, because the rest of the status is still worth showing.
        async let links = client.answers(
            to: LinksQuestion(), of: status.members(where: \.process.hasLinkFaults), timeout: timeout)
        async let waits = client.answers(
            to: FoundingQuestion(), of: status.members(where: \.process.waitsForFounders), timeout: timeout)
        async let backups = client.answers(
            to: BackupsQuestion(), of: status.members(where: \.process.hasBackups), timeout: timeout)
        async let damage = client.answers(
            to: DamageQuestion(), of: status.members(where: DamageQuestion.concerns), timeout: timeout)
        async let regions = RegionSummary(status, client, timeout: timeout)
        let change = status.isRingChanging || status.hasAbsentMembers ? try? await client.ringReport() : nil
        var reports = await damage
        for node in reports.keys where !namesKeys {
            reports[node]?.keys = []
            reports[node]?.longContextKey = nil
        }
        return StatusSummary(
            status, change, links: await links, foundingWaits: await waits, regions: await regions,
            backups: BackupSummary(Array(await backups.values)), damage: reports)
    }
}

extension ClusterStatus {
    /// The members whose status satisfies `condition`.
    func members(where condition: (NodeStatus) -> Bool) -> [MemberRecord] {
        self.members.filter { self.report(of: $0.node).map(condition) ?? false }
    }
}

extension GyreClient {
    /// Sends `question` to `members`, and returns the answers of those that respond.
    func answers<Asked: Question>(to question: Asked, of members: [MemberRecord], timeout: Duration) async -> [NodeID:
        Asked.Answer]
    {
        await withTaskGroup(of: MemberAnswer<Asked.Answer>.self) { group in
            for member in members { group.addTask { await self.inquire(question, of: member, timeout: timeout) } }
            return await group.reduce(into: [:]) { $0[$1.member.node] = try? $1.result.get() }
        }
    }
}
