package import GyreBase
import GyreCausality
package import GyreMessages

extension ClientResponse {
    /// Returns the response to send to a client that reads `format`.
    ///
    /// It removes what an older client cannot decode: ballots and newer journal formats from records, N, the cluster
    /// ID and the cancellation from the ring, the home region and strictness from buckets, and ACL rules from users. `Failure.denied`
    /// becomes `badRequest` with the same reason.
    package func downgraded(to format: FormatVersion) -> ClientResponse {
        if format < .regionReplay, case .failed(.readOnly(let home, _)) = self { return .failed(.readOnly(home)) }
        if format < .largeValues, case .compared(let answer) = self { return .compared(answer.downgraded(to: format)) }
        if format < .largeValues, case .found(let record) = self {
            // The record of a large collection may contain only the tail of its journal, which cannot be converted.
            guard Siblings.largeJournal(in: record) == nil else { return .failed(.longList) }
            return .found(record: Siblings.downgraded(record, to: format))
        }
        if format < .ballots, case .explained(let report) = self { return .explained(report.withoutBallots) }
        if format < .ringCancellation, case .ring(var report) = self, report.isCancelable {
            report.state = report.state.withoutCancellation
            return Self.ring(report).downgraded(to: format)
        }
        if format < .clusterIdentity, case .ring(var report) = self {
            report.state = format < .replicas ? report.state.withoutReplicas : report.state.withoutClusterID
            return .ring(report)
        }
        if format < .ballots, case .buckets(var report) = self {
            report.strictness = []
            if format < .regions { report.buckets = report.buckets.map(\.withoutHome) }
            return .buckets(report)
        }
        if format < .rules, case .access(var report) = self {
            for index in report.users.indices { report.users[index].rules = UserRules() }
            return .access(report)
        }
        guard format < .access, case .failed(.denied(let reason)) = self else { return self }
        return .failed(.badRequest(reason))
    }
}
