import GyreAdmin
import GyreBase
import GyreClient
import GyreMembership
import GyreMessages
import GyreReports
import GyreSystem
import NIOCore

/// Implements `gyre repair --accept-loss`.
struct LossAcceptance {
    private typealias Accepted = (member: MemberRecord, report: DamageReport)

    /// How long the command waits for the nodes to finish. They continue after that.
    private static let waitMax = Duration.seconds(120)
    private static let pollInterval = Duration.milliseconds(250)

    let cluster: ClusterOptions
    let nodeName: String?

    private var timeout: Duration { self.cluster.timeout.duration }

    func run() async throws {
        try await self.cluster.withClient { client in
            let deadline = ContinuousClock.now + Self.waitMax
            // Nodes that cannot open their stores start first, because they may have what the others are missing.
            var accepted = try await self.startWaitingNodes(client)
            try await self.wait(for: accepted, client, until: deadline) { _ in true }
            let answers = try await client.inquire(DamageQuestion(), timeout: self.timeout).filter {
                self.isChosen($0.member)
            }
            if let name = self.nodeName, answers.isEmpty { throw CommandFailure(.usage, "no node is named '\(name)'") }
            for answer in answers {
                // Only a node that was named has to answer. Others may be the ones that are permanently lost.
                guard self.nodeName != nil || (try? answer.result.get()) != nil, try answer.result.get().hasLoss else {
                    continue
                }
                let report = try await client.inquire(AcceptLossQuestion(), of: answer.member, timeout: self.timeout)
                    .result.get()
                accepted.append((answer.member, report))
            }
            try await self.wait(for: accepted, client, until: deadline) { !$0.hasLoss }
            self.print(accepted)
        }
    }

    private func isChosen(_ member: MemberRecord) -> Bool {
        self.nodeName.map { $0 == member.name || $0 == member.node.description } ?? true
    }

    private func startWaitingNodes(_ client: GyreClient) async throws -> [Accepted] {
        let target = try self.cluster.target()
        var addresses = target.nodes
        // If no node is running, only the addresses on the command line are known.
        if let status = try? await client.gatherStatus(timeout: self.timeout, acceptsMissingFigures: true) {
            let silent = status.members.filter { $0.state != .removed && status.report(of: $0.node) == nil }
            addresses += silent.map(\.address.description)
        }
        var options = ClientOptions()
        options.name = AcceptLossQuestion.clientName
        options.tls = target.tls
        options.timeout = self.timeout
        var accepted: [Accepted] = []
        for address in addresses {
            let node = try GyreClient(nodes: [address], options: options)
            let report = try? await node.freshReport(until: .now() + TimeAmount(self.timeout))
            if let report, report.damage.isUnusable,
                let member = report.members.first?.record, self.isChosen(member),
                !accepted.contains(where: { $0.member.name == member.name }),
                case .success(let lost) = await node.inquire(AcceptLossQuestion(), of: member, timeout: self.timeout)
                    .result
            {
                accepted.append((member, lost))
            }
            await node.close()
        }
        return accepted
    }

    private func wait(
        for nodes: [Accepted], _ client: GyreClient, until deadline: ContinuousClock.Instant,
        isDone: (DamageReport) -> Bool
    ) async throws {
        var pending = nodes.map(\.member.name)
        while !pending.isEmpty {
            // A node that is starting does not answer yet.
            for answer in (try? await client.inquire(DamageQuestion(), timeout: self.timeout)) ?? [] {
                if case .success(let report) = answer.result, isDone(report) {
                    pending.removeAll { $0 == answer.member.name }
                }
            }
            guard !pending.isEmpty else { return }
            guard ContinuousClock.now < deadline else {
                throw CommandFailure(
                    .quorumMissed,
                    "the loss was accepted, but the repair of \(pending.joined(separator: ", ")) has not finished yet; "
                        + "run 'gyre status' to follow it", mayHaveHappened: true)
            }
            try await Task.sleep(for: Self.pollInterval)
        }
    }

    private func print(_ accepted: [Accepted]) {
        guard !self.cluster.json else {
            return StandardStreams.writeLine(JSONText.object([("accepted", .list(accepted.map(Self.json)))]).line)
        }
        if accepted.isEmpty { StandardStreams.writeLine("nothing to accept: no node that answers has lost data") }
        for (member, report) in accepted {
            if let cause = report.unusable {
                StandardStreams.writeLine("\(member.name) has started with what is readable (\(cause))")
            }
            if let lost = report.lossText(naming: DamageReport.namedMax) {
                StandardStreams.writeLine("\(member.name) has given up \(lost), which may now be missing or outdated")
            }
            if report.isOutdated {
                StandardStreams.writeLine("the restored store of \(member.name) is accepted as it is")
            }
        }
    }

    private static func json(_ accepted: Accepted) -> JSONText {
        let report = accepted.report
        let keys = report.keys.map { JSONText.object([("bucket", .text($0.bucket)), ("key", .text($0.key))]) }
        return .object([
            ("name", .text(accepted.member.name)), ("unusable", report.unusable.map(JSONText.text) ?? .null),
            ("outdated", .bool(report.isOutdated)), ("range_count", .integer(Int64(report.rangeCount))),
            ("ranges", .list(report.ranges.map(JSONText.text))), ("key_count", .integer(Int64(report.keyCount))),
            ("keys", .list(keys)),
        ])
    }
}
