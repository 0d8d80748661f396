import GyreBase
import GyreMembership
import GyreMessages
import GyreNode
import NIOCore

/// What the Redis clients of a node share. Confined to the shell's loop.
final class RedisSide {
    /// How their commands get at keys.
    let cells: CellStore
    /// What they do with keys that have to be read first.
    let keySteps: KeySteps
    /// Their scripts.
    let scripts: ScriptStore
    /// Scripts that run or wait for a thread.
    var scriptsRunning = 0
    /// The transactions that may have locks.
    var transactions: [ObjectIdentifier: KeyTransaction] = [:]
    /// The latest requests that took long; their number counts all there were.
    private(set) var slow = CircularBuffer<SlowEntry>()
    private var slowCount: Int64 = 0
    /// Whether all members know how counters and collections end.
    private(set) var endsCounters = false
    /// Who listens to what.
    let topics: Topics
    /// What is told of keys.
    var notices = KeyNotices()
    /// Who waits for something to take.
    let waiters: Waiters
    /// Whose long command is read when.
    let longCommands: LongCommands
    private let client: UInt64
    /// Far above the names that connections give their writes.
    private var sequence: UInt64 = 1 << 63

    init(_ shell: NodeShell) {
        self.client = shell.clientNumber
        self.cells = CellStore(shell)
        self.waiters = Waiters(shell)
        self.longCommands = LongCommands(shell)
        self.keySteps = KeySteps(shell, self.cells)
        self.scripts = ScriptStore(shell)
        self.topics = Topics()
    }

    /// Names a lock or a write that belongs to no connection.
    func nextID() -> RequestID {
        self.sequence += 1
        return RequestID(client: self.client, sequence: self.sequence)
    }

    /// Keeps the locks of long transactions.
    func onTick(at now: Instant) {
        for transaction in self.transactions.values { transaction.renewLocks(at: now) }
    }

    /// Looks at what the members read, and lets go of what is old.
    func onSecond(_ members: [MemberRecord]) {
        self.cells.sweep()
        self.waiters.sweep()
        self.endsCounters = members.allSatisfy { $0.state == .removed || $0.format >= .messages }
    }

    /// Keeps a slow request, as many as Redis does.
    func note(_ request: SlowRequest, at now: WallTime) {
        self.slowCount += 1
        if self.slow.count == 128 { self.slow.removeFirst() }
        self.slow.append(SlowEntry(number: self.slowCount, at: now, request: request))
    }

    /// Forgets slow requests.
    func forgetSlow() { self.slow = [] }
}
