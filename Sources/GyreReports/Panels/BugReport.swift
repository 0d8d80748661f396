import FoundationEssentials
package import GyreAdmin
import GyreBase
package import GyreClient
import GyreMessages
import GyreSystem

/// The diagnostics needed to investigate a problem without access to the cluster. It contains no secrets, keys or
/// values.
package struct BugReport: Sendable {
    /// What each member has answered.
    package let answers: [MemberAnswer<ReportQuestion.Answer>]
    /// The time of the report, in UTC.
    private let madeAt: String
    private let status: StatusSummary
    /// Nil if the user is not allowed to list buckets.
    private let buckets: [Bucket]?

    /// Queries all members. A member that does not respond is recorded as such in the report.
    package static func gather(_ client: GyreClient, timeout: Duration) async throws(GyreError) -> BugReport {
        let answers = try await client.inquire(ReportQuestion(), timeout: timeout)
        let status = try await StatusSummary.gather(client, timeout: timeout)
        return BugReport(
            answers: answers, madeAt: RFC3339.format(.current), status: status,
            buckets: try? await client.buckets(timeout: timeout))
    }

    /// The default file name of the report. It contains only ASCII characters.
    package var fileName: String { "gyre-report-\(self.madeAt.filter { $0 != ":" }).json" }

    package var json: JSONText {
        .object([
            ("report", .integer(1)), ("made_at", .text(self.madeAt)), ("status", self.status.json),
            ("buckets", self.buckets.map { .list($0.map { .object($0.fields(hasKeys: nil)) }) } ?? .null),
            ("nodes", .list(self.answers.map(Self.json))),
        ])
    }

    /// The JSON document, indented so that the user can review it before sending it.
    package var text: String { Self.laidOut(self.json, indent: "") + "\n" }

    private static func json(_ member: MemberAnswer<ReportQuestion.Answer>) -> JSONText {
        let answer = try? member.result.get()
        let facts = (answer?.facts ?? [:]).mapValues(JSONText.text)
        let system = facts.merging((answer?.figures ?? [:]).mapValues { JSONText.integer(Int64($0)) }) { $1 }
        let log = (answer?.log ?? []).map { line in
            JSONText.object([
                ("time", .text(line.time)), ("level", .text(line.level)), ("message", .text(line.message)),
                ("fields", Self.object(line.fields.mapValues { $0.map(JSONText.text) ?? JSONText.null })),
            ])
        }
        return member.json(with: [
            ("system", Self.object(system)), ("settings", .list((answer?.settings ?? []).map(\.json))),
            ("log", .list(log)),
        ])
    }

    private static func object(_ fields: [String: JSONText]) -> JSONText {
        .object(fields.sorted { $0.key < $1.key }.map { ($0.key, $0.value) })
    }

    /// Indents `json`, but keeps short values on one line.
    private static func laidOut(_ json: JSONText, indent: String) -> String {
        let (line, inner) = (json.line, indent + "  ")
        guard line.utf8.count > 400 else { return line }
        func block(_ open: String, _ parts: [String], _ close: String) -> String {
            "\(open)\n\(inner)\(parts.joined(separator: ",\n" + inner))\n\(indent)\(close)"
        }
        switch json {
        case .list(let items): return block("[", items.map { Self.laidOut($0, indent: inner) }, "]")
        case .object(let fields):
            return block("{", fields.map { "\(JSONText.text($0.0).line): \(Self.laidOut($0.1, indent: inner))" }, "}")
        default: return line
        }
    }
}
