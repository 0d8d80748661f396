import GyreBase
import GyreData
import GyreMessages
import GyreNode
import GyreRedis
import GyreRing
import GyreSecurity
import NIOCore

/// Runs scripts for the Redis layer.
extension NodeShell {
    /// Gives a script on another thread access to the node. Calls that need the loop block until it responds.
    ///
    /// `@unchecked Sendable`: `reserved` belongs to that thread until its sequence of scripts has ended.
    private final class World: ScriptWorld, @unchecked Sendable {
        let bound: NIOLoopBound<(shell: NodeShell, execution: Execution, then: () -> Void)>
        private let memory: MemoryBudget
        private let hasSubscribers: Bool
        private let nodeID: NodeID
        private let ring: Ring
        private let storeLacksRecord: @Sendable (ObjectName) -> Bool
        private let createdAt = NIODeadline.now()
        private let clusterTimeAtCreation: WallTime
        private(set) var reserved = 0

        init(_ shell: NodeShell, _ execution: Execution, _ then: @escaping () -> Void) {
            self.bound = NIOLoopBound((shell, execution, then), eventLoop: shell.loop)
            (self.memory, self.hasSubscribers) = (shell.memory, shell.redis.hasSubscribers)
            self.nodeID = shell.nodeID
            self.ring = shell.node.ring
            self.storeLacksRecord = shell.lacksRecord
            self.clusterTimeAtCreation = shell.clusterTime
        }

        var clusterTime: WallTime {
            let elapsed = TimeSpan(nanoseconds: (NIODeadline.now() - self.createdAt).nanoseconds)
            return WallTime(milliseconds: self.clusterTimeAtCreation.milliseconds + UInt64(elapsed.wholeMilliseconds))
        }

        func lacksRecord(of name: ObjectName) -> Bool {
            self.ring.owners(of: self.ring.partition(of: name.token)).contains(self.nodeID)
                && self.storeLacksRecord(name)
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

        func read(_ names: [ObjectName]) -> Result<[KeyState], Failure> {
            self.wait { $1.read(names, then: $2) } ?? .failure(.notMember)
        }

        func list(_ request: ListRequest) -> ClientResponse {
            self.wait { $0.ask(.list(request), timeout: $0.limits.respUpdateTimeout, then: $2) } ?? .failed(.notMember)
        }

        func subscribers(of channel: ByteBuffer) -> Int {
            self.hasSubscribers ? self.wait { $2($0.redis.subscribers(of: channel)) } ?? 0 : 0
        }

        func reserve(_ bytes: Int) -> Bool {
            guard self.memory.take(bytes) else { return false }
            self.reserved += bytes
            return true
        }
    }

    var runsScripts: Bool { self.limits.runsScripts }

    /// The status counters for scripts.
    var scriptCounters: [StatusReport.Counter] {
        self.runsScripts && !ScriptProcess.hasSeccomp ? [.init(name: "scripts_without_seccomp", value: 1)] : []
    }

    func hash(ofScript body: ByteBuffer) -> String { ScriptHash.of(body) }
    func killScripts(where isMeant: (UserName?) -> Bool) -> Bool { self.scriptProcesses.kill(where: isMeant) }

    func compile(_ source: ScriptSource, for user: UserName?, then: @escaping (Reply?) -> Void) {
        let bound = NIOLoopBound((shell: self, then: then), eventLoop: self.loop)
        self.scriptProcesses.submit(for: user) { process in
            let error = ScriptRun.compile(source, for: user, by: process)
            bound.eventLoop.execute {
                bound.value.shell.readClock()
                bound.value.then(error)
            }
        }
    }

    var runningScripts: [(session: ScriptSession, elapsed: TimeSpan)] { self.scriptProcesses.runningScripts }

    func run(_ sequence: ScriptSequence, in execution: Execution, then: @escaping () -> Void) {
        let world = World(self, execution, then)
        let kill = ScriptProcesses.Kill()
        let processes = self.scriptProcesses
        processes.submit(for: sequence.user, holdsLocks: execution.holdsLocks, kill: kill) { process in
            let beganAt = NIODeadline.now()
            while let session = sequence.next() {
                processes.setSession(session, ofJobWith: kill)
                let result = ScriptRun.run(session, in: world, by: process, kill: kill)
                let elapsed = TimeSpan(nanoseconds: (NIODeadline.now() - beganAt).nanoseconds)
                sequence.finish(session, with: result, elapsed: elapsed)
                // Give up the process, so that other clients wait for one script and not for a whole sequence.
                if processes.hasWaitingJobs { break }
            }
            processes.setSession(nil, ofJobWith: kill)
            world.bound.eventLoop.execute {
                let (shell, _, then) = world.bound.value
                shell.readClock()
                shell.memory.give(world.reserved)
                then()
            }
        }
    }
}
