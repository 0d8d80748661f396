import Dispatch

/// Runs tasks that block on files or on S3, each on a thread of its own.
///
/// The global executor has one thread per core. If uploads blocked them all, `CutSource.keepAlive` could not run, and
/// the nodes would close the snapshots that the backup reads.
final class BlockingExecutor: TaskExecutor {
    static let shared = BlockingExecutor()

    func enqueue(_ job: consuming ExecutorJob) {
        let job = UnownedJob(job)
        // Unlike the global queues, a serial queue gets a thread even if all cores are taken.
        DispatchQueue(label: "gyre.backup").async { job.runSynchronously(on: self.asUnownedTaskExecutor()) }
    }
}
