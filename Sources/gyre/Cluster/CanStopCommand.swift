import ArgumentParser
import GyreAdmin
import GyreBase
import GyreClient
import GyreMembership
import GyreMessages
import GyreReports

/// Checks whether a node can stop without making requests fail, or waits until it can.
struct CanStopCommand: AsyncParsableCommand {
    private static let pollInterval = Duration.seconds(1)

    static let configuration = CommandConfiguration(
        commandName: "can-stop",
        abstract: "Check whether a node can stop without making requests fail.",
        discussion: """
            The answer is yes if every partition of the node keeps enough other owners: the largest of R, W and a \
            majority, but at most N - 1. Owners that are down, degraded, about to stop, or lack data do not count. \
            Partitions with too few running owners for a quorum are ignored. The command does not stop the node.

            With --wait, the node announces that it is about to stop, so that several nodes take turns. The command \
            waits for --delay, and then until the answer is yes or all running nodes are about to stop. Use it as \
            the preStop hook of a Kubernetes pod. The announcement lasts until \(StoppingNotice.seconds) seconds after \
            the command ends.

            The exit code is 0 if the node can stop, 1 if it cannot, and 69 if no node responds or, with --wait, \
            the node itself does not.
            """)

    @Argument(help: "Name or node ID of the node. Default: the node that the command connects to.") var name: String?
    @Flag(help: "Wait until the node can stop.") var wait = false
    @Option(help: "With --wait, the minimum time to wait, in which clients move to other nodes.")
    var delay = TimeText(seconds: 30)
    @Option(help: "With --wait, the maximum time to wait.") var waitMax = TimeText(seconds: 59 * 60)
    @OptionGroup var cluster: ClusterOptions

    func run() async throws {
        try await self.cluster.withClient { client in
            let member = try await self.member(client)
            let check: StopCheck
            if self.wait {
                check = try await self.awaitTurn(of: member, client)
            } else {
                check = StopCheck(of: member.node, try await client.rings(timeout: self.cluster.timeout.duration))
            }
            let canStop = check.partitions == 0 || self.wait && check.isShutdown
            StandardStreams.writeLine(
                self.cluster.json
                    ? Self.json(check, member, canStop: canStop).line : Self.text(check, member, canStop: canStop))
            if !canStop { throw ExitCode.refusedByCluster }
        }
    }

    private func member(_ client: GyreClient) async throws -> MemberRecord {
        if let name = self.name { return try await client.member(name) }
        // This request fails with the usual explanation if no node can be reached.
        _ = try await client.ringReport()
        guard await client.hasOneAddress else {
            throw CommandFailure(.usage, "the command has several node addresses, so name the node: gyre can-stop NAME")
        }
        guard let report = await client.seedReport(timeout: .seconds(5)),
            let member = report.members.first(where: { $0.record.node == report.me })
        else {
            throw CommandFailure(.unreachable, "the node does not respond; name it to ask the other nodes about it")
        }
        return member.record
    }

    /// Announces the stop, and returns the last check when the node can stop or the time is up.
    private func awaitTurn(of member: MemberRecord, _ client: GyreClient) async throws -> StopCheck {
        let start = ContinuousClock.now
        var heard = start
        var latest: StopCheck?
        var lastText = ""
        while true {
            switch await client.inquire(StoppingNotice(), of: member, timeout: self.cluster.timeout.duration).result {
            case .success:
                heard = .now
                // A failed poll is ignored, because a node may be briefly unresponsive.
                latest = (try? await client.rings(timeout: self.cluster.timeout.duration)).map {
                    StopCheck(of: member.node, $0)
                }
            case .failure(let error):
                if error.code == .badRequest { throw error }
                latest = nil
            }
            guard ContinuousClock.now - heard < .seconds(StoppingNotice.seconds) else {
                throw CommandFailure(.unreachable, "\(member.name) does not respond")
            }
            let waited = ContinuousClock.now - start
            if let check = latest, waited >= min(self.delay.duration, self.waitMax.duration) {
                if check.partitions == 0 || check.isShutdown || waited >= self.waitMax.duration { return check }
                let text = Self.text(check, member, canStop: false)
                if text != lastText, !self.cluster.json { StandardStreams.writeError("waiting: \(text)") }
                lastText = text
            } else if waited >= self.waitMax.duration + .seconds(StoppingNotice.seconds) {
                throw CommandFailure(.unreachable, "the status of the cluster cannot be read")
            }
            try await Task.sleep(for: Self.pollInterval)
        }
    }

    private static func text(_ check: StopCheck, _ member: MemberRecord, canStop: Bool) -> String {
        guard canStop else {
            let causes = check.blockers.map { "\($0.name) \($0.cause == .removed ? "was" : "is") \($0.cause.rawValue)" }
            return "\(member.name) cannot stop: \(countText(check.partitions, "partition")) would have too few owners, "
                + "because \(causes.joined(separator: ", and "))"
        }
        if check.partitions > 0 { return "\(member.name) can stop, because all running nodes are about to stop" }
        return "\(member.name) can stop"
            + (check.needsAllOwners
                ? ", but reads or writes fail until it is back, because a default quorum needs all owners" : "")
    }

    private static func json(_ check: StopCheck, _ member: MemberRecord, canStop: Bool) -> JSONText {
        let blockers = check.blockers.map {
            JSONText.object([("name", .text($0.name)), ("cause", .text($0.cause.rawValue))])
        }
        return .object([
            ("node", .text(member.name)), ("can_stop", .bool(canStop)),
            ("partitions", .integer(Int64(check.partitions))), ("blockers", .list(blockers)),
        ])
    }
}
