package import GyreAdmin
package import GyreClient
import GyreMessages

/// The background jobs that are running in a cluster, and its last backup.
package struct JobsSummary: Sendable {
    /// The jobs, each with the node that runs it or the nodes that take part in it.
    package let jobs: [(node: String, job: Job)]
    /// The newest backup that any node knows of, and how long ago it ended.
    package let lastBackup: (noted: NotedBackup, secondsAgo: UInt64)?
    package let missing: [MissingNode]

    /// Asks all nodes.
    package static func gather(_ client: GyreClient, timeout: Duration) async throws(GyreError) -> JobsSummary {
        JobsSummary(try ClusterAnswers(await client.inquire(JobsQuestion(), timeout: timeout)))
    }

    /// Combines the answers, so that work in which several nodes take part appears as one job.
    package init(_ cluster: ClusterAnswers<JobsQuestion.Answer>) {
        let nodeJobs = Self.each(\.jobs, in: cluster)
        // A repair continues even if its coordinator is gone, so collect the parts of repairs that no node lists as a
        // job.
        let parts = Self.each(\.repairParts, in: cluster).filter { part in !nodeJobs.contains { $0.1.id == part.1.id } }
        let shared = Self.grouped(Self.each(\.shared, in: cluster), by: \.kind).map { nodes, jobs in
            var job = jobs[0]
            job.milliseconds = jobs.compactMap(\.milliseconds).max()
            return (nodes, job)
        }
        let clears = Self.grouped(Self.each(\.clears, in: cluster), by: \.subject).compactMap { nodes, parts in
            Self.clear(parts).map { (nodes, $0) }
        }
        let all: [(String, Job)] = shared + nodeJobs + parts + clears
        self.jobs = all.sorted { $0.1.kind < $1.1.kind }.map { (node: $0.0, job: $0.1) }
        let now = cluster.answers.map(\.answer.now).max() ?? 0
        self.lastBackup = cluster.answers.compactMap(\.answer.lastBackup).max { $0.ended < $1.ended }.map {
            ($0, (now - min(now, $0.ended)) / 1_000)
        }
        self.missing = cluster.missing
    }

    private static func each<Part>(
        _ parts: (JobsQuestion.Answer) -> [Part], in cluster: ClusterAnswers<JobsQuestion.Answer>
    ) -> [(String, Part)] {
        cluster.answers.flatMap { node, answer in parts(answer).map { (node, $0) } }
    }

    /// Groups the parts by subject, in order of first appearance. Each group comes with the names of its nodes.
    private static func grouped<Part, Subject: Hashable>(
        _ parts: [(String, Part)], by subject: (Part) -> Subject
    ) -> [(String, [Part])] {
        var groups = Dictionary(grouping: parts) { subject($0.1) }
        return parts.compactMap { groups.removeValue(forKey: subject($0.1)) }.map { group in
            (group.map(\.0).joined(separator: ","), group.map(\.1))
        }
    }

    /// Combines the parts of a bucket clear. Returns nil if the clear has covered the whole ring or was abandoned.
    private static func clear(_ parts: [JobsQuestion.ClearPart]) -> Job? {
        let positions = parts.reduce(0) { min(ListPosition.count, $0 + min(ListPosition.count, $1.positions)) }
        guard positions < ListPosition.count, parts.contains(where: \.isActive) else { return nil }
        let subject = parts[0].subject
        var what = "bucket \(String(decoding: subject.bucket, as: UTF8.self))"
        if !subject.prefix.isEmpty { what += ", prefix \(String(decoding: subject.prefix, as: UTF8.self))" }
        return Job(
            "clear", "\(what): \(positions * 100 / ListPosition.count)% done",
            done: parts.reduce(0) { $0 &+ $1.deleted },
            unit: "keys", milliseconds: parts.map(\.milliseconds).max())
    }

    package var json: JSONText {
        func text(_ text: String?) -> JSONText { text.map(JSONText.text) ?? .null }
        func number(_ number: UInt64?) -> JSONText { number.map(JSONText.unsigned) ?? .null }
        let jobs = self.jobs.map { node, job -> JSONText in
            .object([
                ("kind", .text(job.kind)), ("node", .text(node)), ("id", text(job.id)), ("what", .text(job.what)),
                ("done", number(job.done)), ("total", number(job.total)), ("unit", text(job.unit)),
                ("seconds", number(job.milliseconds.map { $0 / 1_000 })),
            ])
        }
        let backup = self.lastBackup.map { noted, secondsAgo -> JSONText in
            .object([
                ("ended_ms", .unsigned(noted.ended)), ("seconds_ago", .unsigned(secondsAgo)),
                ("path", .text(noted.backup.path)), ("keys", .unsigned(noted.backup.keys)),
                ("bytes", .unsigned(noted.backup.bytes)),
                ("seconds", .number(Double(noted.backup.milliseconds) / 1_000)),
            ])
        }
        return .object([
            ("jobs", .list(jobs)), ("last_backup", backup ?? .null), ("missing", .list(self.missing.map(\.json))),
        ])
    }
}
