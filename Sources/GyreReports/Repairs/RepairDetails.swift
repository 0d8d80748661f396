import GyreAdmin
import GyreBase
package import GyreClient
import GyreMembership
import GyreMessages
import NIOCore

/// Details that explain the counts of a repair. Each field is nil if it could not be determined.
package struct RepairDetails: Sendable {
    var isDry: Bool?
    var duration: Duration?
    /// The bucket to which the repair is limited. It is set only if no node has a key in that bucket.
    var emptyBucket: String?
    /// The nodes that cannot recover some of their data. Equal Merkle trees do not show that.
    var damagedNodes: [String] = []
}

extension GyreClient {
    /// Asks the nodes about a repair. `options` is given if the caller has started the repair.
    ///
    /// Failures are ignored, because the counts are valid without the details. A
    /// user without the `list` permission may not ask for them.
    package func details(of progress: RepairProgress, startedWith options: RepairOptions? = nil) async -> RepairDetails
    {
        let question = JobsQuestion(repair: progress.id.number)
        let repair = try? await self.ask(question, of: progress.id.node, until: .now() + self.amount(nil)).repair
        var details = RepairDetails(
            isDry: repair?.isDry ?? options?.isDry, duration: repair.map { .nanoseconds($0.nanoseconds) })
        // This check queries every node, so it is skipped when polling a running repair.
        if progress.isOver || options != nil, let bucket = repair?.bucket ?? options?.bucket,
            await self.isKnownEmpty(bucket)
        {
            details.emptyBucket = bucket
        }
        if progress.isOver, let status = try? await self.gatherStatus(timeout: .seconds(2), acceptsMissingFigures: true)
        {
            details.damagedNodes = status.members(where: \.damage.isHealingBlocked).map(\.name).sorted()
        }
        return details
    }

    private func isKnownEmpty(_ bucket: String) async -> Bool {
        guard let answers = try? await self.inquire(UsageQuestion(), timeout: self.options.timeout),
            let report = try? await self.freshReport(until: .now() + self.amount(nil))
        else { return false }
        var counted: Set<Int> = []
        for answer in answers {
            guard case .success(let usage) = answer.result else { return false }
            // The entry without a name stands for all buckets that are not listed.
            let entries = usage.buckets.filter { $0.name.isEmpty || $0.name.elementsEqual(bucket.utf8) }
            guard entries.allSatisfy({ $0.keys == 0 }) else { return false }
            counted.formUnion(usage.marks.keys)
        }
        return counted.count == Int(report.partitionCount)
    }
}
