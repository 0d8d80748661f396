import CLua
import GyreBase
import GyreMessages
import GyreRedis
import NIOCore
import NIOPosix
import Synchronization

/// The script processes of a node, and the threads that communicate with them.
///
/// The total limit on running scripts is one higher than the limit per user, so that no user can block all others.
///
/// A running read-only script may wait for a key lock whose holder is a script that waits for a free process. To avoid
/// this deadlock, one further process is reserved for scripts that hold locks.
///
/// Sendable: a lock protects all mutable state.
final class ScriptProcesses: Sendable {
    /// A flag that asks a running script to stop.
    final class Kill: Sendable {
        private let flag = Atomic(false)

        var isSet: Bool { self.flag.load(ordering: .relaxed) }
        fileprivate func set() { self.flag.store(true, ordering: .relaxed) }
    }

    /// The memory that is budgeted for each process.
    private static let processBytes = 128 << 20
    /// The number of extra idle processes that are kept, so that alternating users need no new process.
    private static let spareCount = 8
    /// `SCRIPT KILL` stops only scripts that have run at least this long, so that it spares unrelated short scripts.
    private static let busyAfter = TimeAmount.milliseconds(100)

    /// The maximum number of scripts that are remembered as too long to run together with others.
    private static let longScriptsMax = 1_024
    /// A script that has run alone in less than this time may run together with others again.
    private static let shortSpan = TimeAmount.milliseconds(2)

    private struct Job {
        let number: UInt64
        let user: UserName?
        let holdsLocks: Bool
        let kill = Kill()
        /// The scripts to run. If there are several, they run together.
        var tasks: [ScriptTask] = []
        /// Whether more tasks may join.
        var isSharable = false
        /// The work of a job without tasks.
        var work: (@Sendable (ScriptProcess) -> Void)?

        var hasRoom: Bool { self.isSharable && self.tasks.count < gyre_script_slot_count }
    }

    private struct RunningJob {
        let job: Job
        let process: ScriptProcess
        let usesReserve: Bool
        /// When the job, or its current script, started.
        var since = NIODeadline.now()
        var session: ScriptSession?
    }

    /// The jobs of one user.
    private struct Line {
        /// The number of the user's running jobs, excluding a job in the reserved process.
        var running = 0
        /// The number of jobs in `running` that hold locks.
        var runningWithLocks = 0
        var waitingWithLocks = CircularBuffer<Job>()
        var waitingWithoutLocks = CircularBuffer<Job>()

        /// The job that has waited longest.
        var oldest: Job? {
            guard let withLocks = self.waitingWithLocks.first else { return self.waitingWithoutLocks.first }
            guard let withoutLocks = self.waitingWithoutLocks.first else { return withLocks }
            return withLocks.number < withoutLocks.number ? withLocks : withoutLocks
        }
    }

    private struct State {
        var lines: [UserName?: Line] = [:]
        var running: [RunningJob] = []
        /// The idle processes, least recently used first.
        var idle: [ScriptProcess] = []
        var jobs: UInt64 = 0
        var isReserveInUse = false
        /// Whether a call to `startEnqueued` is due.
        var isStartScheduled = false
        /// The hashes of scripts that run alone, because they were running when a shared process exceeded a limit.
        var longScripts: Set<String> = []

        mutating func append(_ job: Job) {
            self.jobs += 1
            if job.holdsLocks {
                self.lines[job.user, default: Line()].waitingWithLocks.append(job)
            } else {
                self.lines[job.user, default: Line()].waitingWithoutLocks.append(job)
            }
        }

        /// Adds a task to the user's last waiting job with locks, and returns whether that was possible.
        mutating func join(_ task: ScriptTask) -> Bool {
            guard let last = self.lines[task.user]?.waitingWithLocks.indices.last,
                self.lines[task.user]?.waitingWithLocks[last].hasRoom == true
            else { return false }
            self.lines[task.user]?.waitingWithLocks[last].tasks.append(task)
            return true
        }

        /// Records that a job starts, with a `change` of 1, or ends, with -1.
        mutating func count(_ running: RunningJob, change: Int) {
            let user = running.job.user
            if running.usesReserve {
                self.isReserveInUse = change > 0
            } else {
                self.lines[user]?.running += change
                if running.job.holdsLocks { self.lines[user]?.runningWithLocks += change }
            }
            if let line = self.lines[user], line.running == 0, line.oldest == nil { self.lines[user] = nil }
        }
    }

    /// The maximum number of concurrent scripts per user.
    private let most: Int
    private let pool: NIOThreadPool
    private let state = Mutex(State())

    /// `memory` is the setting `--memory`.
    init(processors: Int = System.coreCount, memory: Int) {
        self.most = max(2, min(processors, memory / Self.processBytes))
        self.pool = NIOThreadPool(numberOfThreads: self.most + 2)
        self.pool.start()
    }

    deinit { self.pool.shutdownGracefully { _ in } }

    /// Calls `work` on another thread, with exclusive use of a process.
    func submit(for user: UserName?, _ work: @escaping @Sendable (ScriptProcess) -> Void) {
        let started = self.state.withLock { state in
            state.append(Job(number: state.jobs, user: user, holdsLocks: false, work: work))
            return self.startJobs(in: &state)
        }
        for running in started { self.runOnThread(running) }
    }

    /// Queues a task without starting it. If this returns true, the caller must call `startEnqueued` soon.
    func enqueue(_ task: ScriptTask) -> Bool {
        self.state.withLock { state in
            let isSharable = task.sharableHash.map { !state.longScripts.contains($0) } ?? false
            if !isSharable || !state.join(task) {
                state.append(
                    Job(
                        number: state.jobs, user: task.user, holdsLocks: task.holdsLocks, tasks: [task],
                        isSharable: isSharable))
            }
            defer { state.isStartScheduled = true }
            return !state.isStartScheduled
        }
    }

    /// Starts the queued jobs for which there is a process.
    func startEnqueued() {
        let started = self.state.withLock { state in
            state.isStartScheduled = false
            return self.startJobs(in: &state)
        }
        for running in started { self.runOnThread(running) }
    }

    /// Makes a script run alone until it has proved to be short.
    func noteInterruption(ofScript hash: String) {
        self.state.withLock { state in
            if state.longScripts.count >= Self.longScriptsMax { state.longScripts = [] }
            state.longScripts.insert(hash)
        }
    }

    /// Stops listing a task's script as running. Its client may have the reply before the job has ended.
    func noteEnd(of task: ScriptTask) {
        self.state.withLock { state in
            if let place = state.running.firstIndex(where: { $0.job.tasks.first === task }) {
                state.running[place].session = nil
            }
        }
    }

    private func perform(_ job: Job, by process: ScriptProcess) {
        if let work = job.work { return work(process) }
        let beganAt = NIODeadline.now()
        var tasks = job.tasks.filter { $0.beginScript() }
        while let first = tasks.first {
            self.setSession(first.session, of: job)
            ScriptRun.run(tasks, by: process, kill: job.kill)
            tasks = tasks.filter { !$0.hasEnded && $0.beginScript() }
        }
        if !job.isSharable, let hash = job.tasks[0].sharableHash, NIODeadline.now() - beganAt < Self.shortSpan {
            self.state.withLock { _ = $0.longScripts.remove(hash) }
        }
    }

    /// Whether a job is waiting for a process.
    var hasWaitingJobs: Bool { self.state.withLock { $0.lines.values.contains { $0.oldest != nil } } }

    /// Records the script that a running job is starting. This restarts the timer for `SCRIPT KILL`.
    private func setSession(_ session: ScriptSession, of job: Job) {
        self.state.withLock { state in
            guard let place = state.running.firstIndex(where: { $0.job.number == job.number }) else {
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

    /// Stops the long-running scripts of the users that `isMeant` selects. Returns false if there are none.
    func kill(where isMeant: (UserName?) -> Bool) -> Bool {
        let busy = self.state.withLock { $0.running.filter { .now() - $0.since >= Self.busyAfter }.map(\.job) }
        // Scripts that run together are spared. A long one among them is soon interrupted, and then runs alone.
        let kills = busy.filter { $0.tasks.count == 1 && isMeant($0.user) }.map(\.kill)
        for kill in kills { kill.set() }
        return !kills.isEmpty
    }

    /// Runs a job, and then the jobs that its completion allows to start.
    private func runOnThread(_ first: RunningJob) {
        self.pool.submit { _ in
            var next: RunningJob? = first
            while let running = next {
                self.perform(running.job, by: running.process)
                let started = self.finish(running)
                next = started.first
                for other in started.dropFirst() { self.runOnThread(other) }
            }
        }
    }

    /// Frees the process of a job, and returns the jobs that start as a result.
    private func finish(_ running: RunningJob) -> [RunningJob] {
        self.state.withLock { state in
            state.idle.append(running.process)
            state.running.removeAll { $0.job.number == running.job.number }
            state.count(running, change: -1)
            return self.startJobs(in: &state)
        }
    }

    /// Assigns a process to every job that may start. The caller must run these jobs.
    private func startJobs(in state: inout State) -> [RunningJob] {
        var started: [RunningJob] = []
        while let (job, usesReserve) = self.nextJob(in: state) {
            if job.holdsLocks {
                state.lines[job.user]?.waitingWithLocks.removeFirst()
            } else {
                state.lines[job.user]?.waitingWithoutLocks.removeFirst()
            }
            let isFull = state.idle.count + state.running.count >= self.most + Self.spareCount
            let place = state.idle.lastIndex { $0.user == job.user } ?? (isFull ? 0 : nil)
            let process = place.map { state.idle.remove(at: $0) } ?? ScriptProcess()
            let running = RunningJob(job: job, process: process, usesReserve: usesReserve)
            state.running.append(running)
            state.count(running, change: 1)
            started.append(running)
        }
        return started
    }

    /// Chooses the next job to start: the oldest among the users with the fewest running scripts. If the limits allow
    /// none, it chooses the oldest job that holds locks, to run in the reserved process.
    private func nextJob(in state: State) -> (job: Job, usesReserve: Bool)? {
        if state.running.count - (state.isReserveInUse ? 1 : 0) <= self.most {
            let firsts = state.lines.values.lazy.filter { $0.running < self.most }.compactMap { line in
                line.oldest.map { (running: line.running, job: $0) }
            }
            let first = firsts.min { ($0.running, $0.job.number) < ($1.running, $1.job.number) }
            if let first { return (first.job, false) }
        }
        guard !state.isReserveInUse else { return nil }
        // A user with a running script that holds locks does not need the reserved process, because that script can
        // finish without waiting for another.
        let blocked = state.lines.values.lazy.filter { $0.runningWithLocks == 0 }.compactMap(\.waitingWithLocks.first)
        return blocked.min { $0.number < $1.number }.map { ($0, true) }
    }
}
