import GyreAdmin
import GyreBase
import GyreCausality
import GyreMembership
import GyreMessages
import GyreNode
import NIOCore

/// Lists the long-running jobs of a node.
struct JobList {
    private let shell: NodeShell

    init(_ shell: NodeShell) { self.shell = shell }

    /// Lists the running jobs. The answer is asynchronous, because the number of hints comes from the store.
    func answer(_ question: JobsQuestion, _ call: QuestionCall<JobsQuestion>) {
        if let id = question.repair { return call.finish(.success(self.jobs(repair: id))) }
        self.shell.calls.ask(.admin(.status), timeout: call.timeout) { response in
            guard case .status(let status) = response else { return call.finish(.failure(Failure(response))) }
            call.finish(status.disk.hasFigures ? .success(self.jobs(hints: status.hints)) : .failure(.timeout))
        }
    }

    private func jobs(repair id: UInt64) -> JobsQuestion.Answer {
        var answer = JobsQuestion.Answer(now: self.shell.clusterTime.milliseconds)
        answer.repair = self.shell.node.coordinatedRepair(id).map { request, duration in
            JobsQuestion.Repair(
                bucket: request.bucket.map { String(buffer: $0) }, isDry: request.isDry,
                nanoseconds: duration.nanoseconds)
        }
        return answer
    }

    private func jobs(hints: [NodeStatus.Backlog]) -> JobsQuestion.Answer {
        var answer = JobsQuestion.Answer(now: self.shell.clusterTime.milliseconds)
        for repair in self.shell.node.repairsUnderWay {
            let job = self.job(repair)
            if repair.began == nil { answer.repairParts.append(job) } else { answer.jobs.append(job) }
        }
        if let counts = self.shell.node.rebuildCounts {
            answer.jobs.append(
                Job(
                    "rebuild", "rebuilding its data from the other nodes", done: counts.compared, total: counts.planned,
                    unit: "comparisons"))
        }
        if let counts = self.shell.node.switchRepairCounts {
            answer.jobs.append(
                Job(
                    "repair", "automatic, to bring the strict guarantee into force", done: counts.compared,
                    total: counts.planned, unit: "comparisons"))
        }
        self.addTransfers(to: &answer)
        for backlog in hints where backlog.count > 0 {
            let name = self.shell.called(backlog.target)
            let isAway =
                self.shell.member(backlog.target).map { $0.state != .removed && $0.liveness != .alive } ?? false
            answer.jobs.append(
                Job(
                    "hints",
                    isAway ? "storing writes for \(name) until it is back" : "delivering writes that \(name) missed",
                    total: backlog.count, unit: "hints", milliseconds: backlog.ageMilliseconds))
        }
        let seen = self.shell.node.clientJobs
        answer.clears = seen.clears.map(self.part)
        if let (began, last) = seen.backupReads, self.isRecent(last), last > self.shell.backupNote?.cameAt ?? .start {
            answer.shared.append(
                Job("backup", "a backup is reading the keys", milliseconds: self.milliseconds(since: began)))
        }
        answer.lastBackup = self.shell.backupNote?.last
        return answer
    }

    private func job(_ repair: RepairUnderWay) -> Job {
        let request = repair.request
        let limits = [
            request.bucket.map { "bucket \(String(buffer: $0))" }, request.partition.map { "partition \($0)" },
            request.node.map { "with \(self.shell.called($0))" },
        ].compactMap { $0 }
        let words =
            (limits.isEmpty ? ["all keys"] : limits) + (request.isDry ? ["dry run"] : [])
            + (repair.began == nil ? ["this node's part"] : [])
        return Job(
            "repair", words.joined(separator: ", "), id: "\(repair.coordinator)-\(hexadecimal(request.id))",
            done: repair.counts.compared, total: repair.counts.planned, unit: "comparisons",
            milliseconds: repair.began.map(self.milliseconds))
    }

    private func addTransfers(to answer: inout JobsQuestion.Answer) {
        let ring = self.shell.node.transfers
        if ring.partitionsMissing > 0 {
            answer.jobs.append(
                Job(
                    "transfer", "fetching its new partitions",
                    done: ring.partitionsGained - min(ring.partitionsGained, ring.partitionsMissing),
                    total: ring.partitionsGained, unit: "partitions", milliseconds: ring.elapsedMilliseconds))
        }
        if ring.partitionsForeign > 0 {
            answer.jobs.append(
                Job(
                    "transfer", "handing over partitions that it no longer owns", total: ring.partitionsForeign,
                    unit: "partitions"))
        }
        guard ring.isChanging else { return }
        let names = ring.waitsFor.map(self.shell.called).sorted().joined(separator: ", ")
        answer.shared.append(
            Job("transfer", "ring change in progress" + (names.isEmpty ? "" : ", waiting for \(names)")))
    }

    private func part(of clear: ClientJobs.Clear) -> JobsQuestion.ClearPart {
        JobsQuestion.ClearPart(
            JobsQuestion.ClearPart.Subject(
                date: clear.date.rawValue, bucket: Array(clear.bucket.readableBytesView),
                prefix: Array(clear.prefix.readableBytesView)),
            deleted: clear.deleted, positions: clear.positions, milliseconds: self.milliseconds(since: clear.began),
            isActive: self.isRecent(clear.last) || self.shell.node.isUnderWay(clear))
    }

    private func isRecent(_ instant: Instant) -> Bool { self.shell.now.instant.since(instant) < ClientJobs.pauseMost }

    private func milliseconds(since instant: Instant) -> UInt64 {
        UInt64(clamping: self.shell.now.instant.since(instant).wholeMilliseconds)
    }
}
