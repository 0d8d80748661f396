import GyreBase
import GyreMessages
import GyreRedis
import NIOCore
import NIOPosix
import Synchronization

/// The script processes of a node, and the threads that talk to them.
///
/// One more script may run than one user may run, so that no user keeps the others waiting. Sendable: a lock around all that changes.
final class ScriptProcesses: Sendable {
    /// Asks a script that runs to stop.
    final class Kill: Sendable {
        private let flag = Atomic(false)

        var isSet: Bool { self.flag.load(ordering: .relaxed) }
        fileprivate func set() { self.flag.store(true, ordering: .relaxed) }
    }

    /// A process is reckoned with so much memory.
    private static let processBytes = 128 << 20
    /// So many idle processes are kept besides, for users that take turns.
    private static let spareCount = 8
    /// `SCRIPT KILL` leaves scripts alone that have run for less: they only happen to run as well.
    private static let busyAfter = TimeAmount.milliseconds(100)

    private struct Job {
        let number: UInt64
        let user: UserName?
        let kill: Kill?
        let work: @Sendable (ScriptProcess) -> Void
    }

    private struct RunningJob {
        let job: Job
        /// When the job, or its current script, started.
        var since = NIODeadline.now()
        var session: ScriptSession?
    }

    /// The jobs of one user.
    private struct Line {
        var running = 0
        var waiting = CircularBuffer<Job>()
    }

    private struct State {
        var lines: [UserName?: Line] = [:]
        var running: [RunningJob] = []
        /// The one that was used last is the last.
        var idle: [ScriptProcess] = []
        var (threads, jobs) = (0, UInt64(0))
    }

    /// How many scripts of one user run at a time.
    private let most: Int
    private let pool: NIOThreadPool
    private let state = Mutex(State())

    /// `memory` is the setting `--memory`.
    init(processors: Int = System.coreCount, memory: Int) {
        self.most = max(2, min(processors, memory / Self.processBytes))
        self.pool = NIOThreadPool(numberOfThreads: self.most + 1)
        self.pool.start()
    }

    deinit { self.pool.shutdownGracefully { _ in } }

    /// Calls `work` on another thread, with a process that nobody else uses meanwhile.
    func submit(for user: UserName?, kill: Kill? = nil, _ work: @escaping @Sendable (ScriptProcess) -> Void) {
        let needsThread = self.state.withLock { state in
            state.jobs += 1
            state.lines[user, default: Line()].waiting.append(
                Job(number: state.jobs, user: user, kill: kill, work: work))
            let count = state.lines[user].map { $0.running + $0.waiting.count } ?? 0
            guard count <= self.most, state.threads <= self.most else { return false }
            state.threads += 1
            return true
        }
        guard needsThread else { return }
        self.pool.submit { _ in
            var turn = self.next(after: nil)
            while let (job, process) = turn {
                job.work(process)
                turn = self.next(after: (job, process))
            }
        }
    }

    /// Whether a job is waiting for a process.
    var hasWaitingJobs: Bool { self.state.withLock { $0.lines.values.contains { !$0.waiting.isEmpty } } }

    /// Records which script a running job starts now, or nil after its last. The time for `SCRIPT KILL` starts again.
    func setSession(_ session: ScriptSession?, ofJobWith kill: Kill) {
        self.state.withLock { state in
            guard let place = state.running.firstIndex(where: { $0.job.kill === kill }) else {
                preconditionFailure("a job that is not running has started a script")
            }
            state.running[place].session = session
            state.running[place].since = .now()
        }
    }

    /// The scripts that are running, the oldest first.
    var runningScripts: [(session: ScriptSession, elapsed: TimeSpan)] {
        let jobs = self.state.withLock { $0.running }
        let now = NIODeadline.now()
        return jobs.sorted { $0.since < $1.since }.compactMap { job in
            job.session.map { ($0, TimeSpan(nanoseconds: (now - job.since).nanoseconds)) }
        }
    }

    /// Stops the scripts that have been running for a while, of the users that `isMeant` chooses. False if there is none.
    func kill(where isMeant: (UserName?) -> Bool) -> Bool {
        let busy = self.state.withLock { $0.running.filter { .now() - $0.since >= Self.busyAfter }.map(\.job) }
        let kills = busy.filter { isMeant($0.user) }.compactMap(\.kill)
        for kill in kills { kill.set() }
        return !kills.isEmpty
    }

    /// The oldest job of the users with the fewest scripts running; nil where the thread has nothing more to do.
    private func next(after last: (job: Job, process: ScriptProcess)?) -> (Job, ScriptProcess)? {
        self.state.withLock { state in
            if let (job, process) = last {
                state.idle.append(process)
                state.running.removeAll { $0.job.number == job.number }
                state.lines[job.user]?.running -= 1
                if state.lines[job.user].map({ $0.running + $0.waiting.count }) == 0 { state.lines[job.user] = nil }
            }
            let firsts = state.lines.values.lazy.filter { $0.running < self.most }.compactMap { line in
                line.waiting.first.map { (running: line.running, job: $0) }
            }
            guard let job = firsts.min(by: { ($0.running, $0.job.number) < ($1.running, $1.job.number) })?.job else {
                state.threads -= 1
                return nil
            }
            state.lines[job.user]?.waiting.removeFirst()
            state.lines[job.user]?.running += 1
            state.running.append(RunningJob(job: job))
            let isFull = state.idle.count + state.running.count > self.most + Self.spareCount
            let place = state.idle.lastIndex { $0.user == job.user } ?? (isFull ? 0 : nil)
            return (job, place.map { state.idle.remove(at: $0) } ?? ScriptProcess())
        }
    }
}
