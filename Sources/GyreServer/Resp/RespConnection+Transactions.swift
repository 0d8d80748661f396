import GyreBase
import GyreMessages
import GyreNode
import GyreWire
import NIOCore

/// Commands that wait for `EXEC`, and transactions whose commands are done one by one.
extension RespConnection {
    /// Charges what waits for `EXEC` now, and returns how much waits no more.
    @discardableResult
    func chargeQueue() -> Int {
        let change = (self.session.queue?.keptBytes ?? 0) - self.queuedBytes
        guard change != 0 else { return 0 }
        self.charge(change)
        self.queuedBytes += change
        return max(0, -change)
    }

    /// Answers the commands that stood between `MULTI` and `EXEC`, all together, unless a watched key has changed.
    func execute(_ commands: [RespParser], _ watch: RespWatch?, _ bytes: Int) {
        guard let watch else {
            self.answer(.header(commands.count))
            return self.begin(commands)
        }
        self.isHeldUp = true
        let number = self.reserve(version: self.session.version)
        self.shell.requestBytes += bytes
        let (shell, timeout) = (self.shell, self.shell.limits.respTimeout)
        let job = RespJob(
            count: watch.names.count,
            combine: { answers in
                RespJob.firstError(of: answers) ?? (answers.contains(.null) ? .null : .header(commands.count))
            },
            plan: { part in
                .cell(GetRequest(name: watch.names[part], headOnly: true)) { cell in
                    .answer(watch.isSame(watch.names[part], cell.stamp) ? .integer(1) : .null)
                }
            })
        job.begin(
            on: shell,
            ask: { request, part in
                shell.calls.ask(request, timeout: timeout) { job.take($0, part: part, at: shell.clusterTime) }
            },
            done: { [weak self] answer in
                shell.requestBytes -= bytes
                guard let self else { return }
                // Nothing else was begun, so what follows comes right behind it.
                if case .header = answer { self.begin(commands) }
                self.isHeldUp = false
                self.complete(number, .done(answer))
                self.resumeReading()
            })
    }

    private func begin(_ commands: [RespParser]) {
        let now = self.shell.clusterTime
        self.session.mayWait = false
        defer { self.session.mayWait = true }
        for command in commands {
            let step = self.session.step(command, at: now)
            self.carryOut(step, command.keptBytes)
        }
    }
}
