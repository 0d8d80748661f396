import GyreAdmin
import GyreClient
import GyreReports
import HTTPTypes

/// A query to all nodes. The raw value is the path component after `/v1/`, and also the name of the command that prints
/// the same document.
enum Panel: String, CaseIterable {
    case usage, top, clients, jobs, settings, report

    /// What the question that is sent to the nodes does. It determines the permission that the client needs.
    var use: RequestUse {
        switch self {
        case .usage: UsageQuestion().use
        case .top: HotKeysQuestion(count: 0).use
        case .clients: ConnectionsQuestion(count: 0).use
        case .jobs: JobsQuestion().use
        case .settings: SettingsQuestion().use
        case .report: ReportQuestion().use
        }
    }
}

/// Serves the panels of the status page. All authorized clients share one cached response, so additional open pages put
/// no load on the cluster. Sendable.
struct PanelRoutes: Sendable {
    private static let ageMax = Duration.seconds(2)
    /// The longest time that an unresponsive node can delay a response.
    private static let timeout = Duration.seconds(3)

    /// The cached usage summary. The key browser also takes its list of buckets from it.
    let usage: Recent<UsageSummary>
    private let top: Recent<Answer>
    private let clients: Recent<Answer>
    private let jobs: Recent<Answer>
    private let settings: Recent<Answer>
    private let report: Recent<Answer>

    /// - Parameter client: A client with all permissions.
    init(_ client: GyreClient) {
        func recent(_ json: @escaping @Sendable () async throws(GyreError) -> JSONText) -> Recent<Answer> {
            Recent(ageMax: Self.ageMax) { () async throws(GyreError) in Answer(confidential: try await json()) }
        }
        let timeout = Self.timeout
        self.usage = Recent(ageMax: Self.ageMax) { () async throws(GyreError) in
            try await UsageSummary.gather(client, timeout: timeout)
        }
        self.top = recent { () async throws(GyreError) in try await TopSummary.gather(client, timeout: timeout).json }
        self.clients = recent { () async throws(GyreError) in
            try await ClientsSummary.gather(client, timeout: timeout).json
        }
        self.jobs = recent { () async throws(GyreError) in try await JobsSummary.gather(client, timeout: timeout).json }
        self.settings = recent { () async throws(GyreError) in
            try await SettingsSummary.gather(client, timeout: timeout).json
        }
        self.report = Recent(ageMax: Self.ageMax) { () async throws(GyreError) in
            let report = try await BugReport.gather(client, timeout: timeout)
            var answer = Answer(confidential: report.text)
            answer.fields[.contentDisposition] = "attachment; filename=\"\(report.fileName)\""
            return answer
        }
    }

    /// Serves `GET /v1/PANEL`, such as `/v1/usage`, from the cache.
    func answer(_ panel: Panel) async throws(Refusal) -> Answer {
        switch panel {
        case .usage: Answer(confidential: try await self.usage.value().json)
        case .top: try await self.top.value()
        case .clients: try await self.clients.value()
        case .jobs: try await self.jobs.value()
        case .settings: try await self.settings.value()
        case .report: try await self.report.value()
        }
    }
}
