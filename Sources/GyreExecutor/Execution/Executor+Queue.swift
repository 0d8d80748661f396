import GyreBase

/// Selects the waiting jobs that run together.
extension Executor.Queue {
    /// Takes the waiting single-key commands that a read in `mode` can serve.
    func takeJobs(servedBy mode: Executor.Mode) -> [Executor.Job] {
        let unserved = mode.contains(.headOnly) ? self.waiting.firstIndex { !$0.mode.contains(.headOnly) } : nil
        var count = unserved ?? self.waiting.count
        if self.repeatedCount > 0 {
            count = min(count, self.repeatedCount)
            self.repeatedCount -= count
        }
        return self.takeFirst(count)
    }

    /// Takes the waiting transactions that can join an execution in `mode` that has locked the keys in `locked`.
    func takeJobs(joining mode: Executor.Mode, within locked: Set<ObjectName>) -> [Executor.Job] {
        let jobs = self.waiting.prefix(Executor.joinedMax).prefix { job in
            job.mode.isSuperset(of: mode) && job.mode.subtracting(mode).isSubset(of: .headOnly)
                && locked.isSuperset(of: job.names)
        }
        return self.takeFirst(jobs.count)
    }

    /// After a full disk has refused the shared write of `jobs`, moves the jobs that add no data back to the queue to
    /// run again. Producers thus cannot keep consumers from draining a key.
    func repeatRemovals(among jobs: inout [Executor.Job]) {
        guard jobs.contains(where: \.addsData) else { return }
        let removals = jobs.filter { !$0.addsData }
        jobs.removeAll { !$0.addsData }
        for job in removals { job.work.restart() }
        self.waiting.insert(contentsOf: removals, at: 0)
        self.repeatedCount += removals.count
    }

    private func takeFirst(_ count: Int) -> [Executor.Job] {
        guard count < self.waiting.count else { return self.waiting.takeAll() }
        defer { self.waiting.removeFirst(count) }
        return Array(self.waiting[..<count])
    }
}
