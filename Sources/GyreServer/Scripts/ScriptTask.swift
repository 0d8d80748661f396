import GyreBase
import GyreExecutor
import GyreMessages
import GyreNode
import GyreRedis
import GyreRing
import NIOCore

/// A `ScriptSequence` on its way through a script thread. It gives the scripts access to the node, and blocks that
/// thread in calls that need the event loop.
///
/// `@unchecked Sendable`: the mutable state belongs to the script thread from `beginScript` until the task has ended.
final class ScriptTask: @unchecked Sendable {
    private let bound: NIOLoopBound<(shell: NodeShell, execution: Execution, then: () -> Void)>
    private let sequence: ScriptSequence
    private let processes: ScriptProcesses
    private let memory: MemoryBudget
    private let hasSubscribers: Bool
    private let nodeID: NodeID
    private let ring: Ring
    private let storeLacksRecord: @Sendable (ObjectName) -> Bool
    private let createdAt = NIODeadline.now()
    private let clusterTimeAtCreation: WallTime
    private var reservedBytes = 0
    private var beganAt: NIODeadline?
    private var current: ScriptSession?
    /// Whether the task has been handed back to the event loop.
    private(set) var hasEnded = false
    let holdsLocks: Bool
    /// The hash of the task's only script, if it may run together with others.
    ///
    /// A script without locks may not: it can wait for a lock, whose holder could be one of the others.
    let sharableHash: String?

    /// `then` is called on the loop once the sequence has ended.
    init(_ sequence: ScriptSequence, in execution: Execution, of shell: NodeShell, then: @escaping () -> Void) {
        self.bound = NIOLoopBound((shell, execution, then), eventLoop: shell.loop)
        self.sequence = sequence
        self.processes = shell.scriptProcesses
        self.memory = shell.memory
        self.hasSubscribers = shell.redis.hasSubscribers
        self.nodeID = shell.nodeID
        self.ring = shell.node.ring
        self.storeLacksRecord = shell.lacksRecord
        self.clusterTimeAtCreation = shell.clusterTime
        self.holdsLocks = execution.holdsLocks
        self.sharableHash = execution.holdsLocks ? sequence.sharableHash : nil
    }

    var user: UserName? { self.sequence.user }

    /// The script that is running.
    var session: ScriptSession {
        guard let current = self.current else { preconditionFailure("the task has no running script") }
        return current
    }

    /// Begins the next script. If there is none, ends the task and returns false.
    func beginScript() -> Bool {
        self.beganAt = self.beganAt ?? .now()
        self.current = self.sequence.next()
        if self.current == nil { self.end() }
        return self.current != nil
    }

    /// Runs a command of the current script. Returns nil if the script must stop.
    func call(_ arguments: Arguments) -> Reply? { self.session.call(arguments, in: self) }

    /// Records the result of the current script, and ends the task unless it continues with another script.
    func finishScript(with result: Result<Reply, ReplyError>) {
        let elapsed = NIODeadline.now() - (self.beganAt ?? self.createdAt)
        self.sequence.finish(self.session, with: result, elapsed: TimeSpan(nanoseconds: elapsed.nanoseconds))
        // Give up the process, so that other clients wait for one script and not for a whole sequence.
        if !self.sequence.hasNext || self.processes.hasWaitingJobs { self.end() }
    }

    /// Ends the task without a result. Its script then runs again, alone.
    func interrupt() {
        if let hash = self.sharableHash { self.processes.noteInterruption(ofScript: hash) }
        self.sequence.interrupt(self.session)
        self.end()
    }

    private func end() {
        self.hasEnded = true
        self.processes.noteEnd(of: self)
        self.bound.eventLoop.execute {
            let (shell, _, then) = self.bound.value
            shell.readClock()
            shell.memory.give(self.reservedBytes)
            then()
        }
    }

    private func wait<Value: Sendable>(
        for ask: @escaping @Sendable (NodeShell, Execution, @escaping (Value) -> Void) -> Void
    ) -> Value? {
        try? self.bound.eventLoop.flatSubmit { [bound = self.bound] in
            let promise = bound.eventLoop.makePromise(of: Value.self)
            bound.value.shell.readClock()
            ask(bound.value.shell, bound.value.execution) { promise.succeed($0) }
            return promise.futureResult
        }.wait()
    }
}

extension ScriptTask: ScriptWorld {
    var clusterTime: WallTime {
        let elapsed = TimeSpan(nanoseconds: (NIODeadline.now() - self.createdAt).nanoseconds)
        return WallTime(milliseconds: self.clusterTimeAtCreation.milliseconds + UInt64(elapsed.wholeMilliseconds))
    }

    func lacksRecord(of name: ObjectName) -> Bool {
        self.ring.owners(of: self.ring.partition(of: name.token)).contains(self.nodeID) && self.storeLacksRecord(name)
    }

    func read(_ names: [ObjectName]) -> Result<[KeyState], Failure> {
        self.wait { $1.read(names, then: $2) } ?? .failure(.notMember)
    }

    func list(_ request: ListRequest) -> ClientResponse {
        self.wait { $0.ask(.list(request), timeout: $0.limits.respUpdateTimeout, then: $2) } ?? .failed(.notMember)
    }

    func subscribers(of channel: ByteBuffer, forClusterClient: Bool) -> Int {
        guard self.hasSubscribers else { return 0 }
        return self.wait { $2($0.redis.subscribers(of: channel, forClusterClient: forClusterClient)) } ?? 0
    }

    func reserve(_ bytes: Int) -> Bool {
        guard self.memory.take(bytes) else { return false }
        self.reservedBytes += bytes
        return true
    }
}
