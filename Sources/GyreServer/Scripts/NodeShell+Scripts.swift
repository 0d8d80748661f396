import GyreBase
import GyreExecutor
import GyreMessages
import GyreRedis
import GyreSecurity
import NIOCore

/// Runs scripts for the Redis layer.
extension NodeShell {
    var runsScripts: Bool { self.limits.runsScripts }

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
        let processes = self.scriptProcesses
        // The scripts whose locks arrive in one turn of the loop start together.
        if processes.enqueue(ScriptTask(sequence, in: execution, of: self, then: then)) {
            self.loop.execute { processes.startEnqueued() }
        }
    }
}
