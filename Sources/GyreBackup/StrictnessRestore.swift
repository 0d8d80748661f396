import GyreClient
import GyreInquiries
import GyreMessages
import GyreReports
import NIOCore

/// The effect of a full restore on the setting `strict-redis`.
package struct StrictnessOutcome: Sendable {
    /// The setting after the restore.
    package var isOn: Bool
    /// Whether the restore turned the setting on.
    package var isSet = false
}

/// Turns `strict-redis` on if the backup's cluster had it on, unless an operator has turned it off in the target. A
/// restore never turns it off.
struct StrictnessRestore {
    private static let agreementWaitMax = Duration.seconds(10)
    private static let pollInterval = Duration.milliseconds(50)

    let job: RestoreJob

    /// This runs before the keys are restored, because only a strict database accepts large collections.
    func run(_ status: ClusterStatus) async throws -> StrictnessOutcome {
        let receipt = self.job.backup.receipt
        let figures = status.reports.map { StrictnessFigures($0) ?? StrictnessFigures() }
        if figures.allSatisfy(\.isRedisStrict) { return StrictnessOutcome(isOn: true) }
        guard receipt.isRedisStrict == true else {
            // A backup of an older version does not say whether its cluster was strict.
            if receipt.isStrictBySize != false, let report = status.reports.first, figures[0].exceedsReplicas,
                let note = StrictnessSummary.note(report, replicas: Int(report.replicas))
            {
                let subject = receipt.isStrictBySize == nil ? "may have been strict" : "was strict because of its size"
                self.job.meter.warn("the original cluster \(subject), but this cluster is not: \(note)")
            }
            return StrictnessOutcome(isOn: false)
        }
        if figures.contains(where: { $0.isChosen && !$0.isRedisStrict }) {
            return self.warn("it was turned off explicitly")
        }
        guard !self.job.options.isDry else { return StrictnessOutcome(isOn: true, isSet: true) }
        do {
            try await self.turnOn()
        } catch let error as GyreError where !error.isTemporary {
            return self.warn(error.message)
        }
        return StrictnessOutcome(isOn: true, isSet: true)
    }

    private func turnOn() async throws {
        let client = self.job.requests.client
        let inquiry = Inquiry(topic: .strictRedisOn, body: ByteBuffer())
        _ = try await self.job.requests.withRetries { try await client.call(.admin(.inquire(inquiry))) }
        let deadline = ContinuousClock.now + Self.agreementWaitMax
        while !StrictnessSummary(try await client.gatherStatus()).isOn {
            guard ContinuousClock.now < deadline else {
                throw GyreError(.timeout, "not all nodes have turned strict-redis on", try: "check 'gyre status'")
            }
            try await Task.sleep(for: Self.pollInterval)
        }
    }

    private func warn(_ reason: String) -> StrictnessOutcome {
        self.job.meter.warn(
            "strict-redis was on in the original cluster, but stays off in this cluster: \(reason). To turn it on, "
                + "run 'gyre strict-redis on'.")
        return StrictnessOutcome(isOn: false)
    }
}
