import GyreBase
import GyreMessages
import GyreNode
import GyreWire
import NIOCore

/// Commands that wait for `EXEC`, and how they run.
extension RespConnection {
    /// Charges what waits for `EXEC` or is watched now, and returns how much waits no more.
    @discardableResult
    func chargeQueue() -> Int {
        let change = (self.session.queue?.keptBytes ?? 0) + (self.session.watch?.keptBytes ?? 0) - self.queuedBytes
        guard change != 0 else { return 0 }
        self.charge(change)
        self.queuedBytes += change
        return max(0, -change)
    }

    // MARK: - In isolation

    /// Gives isolated commands their place in the pipeline.
    func enter(_ work: KeyWork, isExec: Bool, _ bytes: Int) {
        for part in work.parts {
            switch part {
            case .script(let script): self.shell.redis.scripts.remember(script.text)
            case .later(let words) where RespCommand(words) == .script:
                // It is stored afterwards, but an `EVALSHA` may follow it in this transaction.
                if case .loadScript(let body) = try? self.session.scripts(words) {
                    self.shell.redis.scripts.remember(.body(body))
                }
            default: break
            }
        }
        let operation: OperationLabel = work.hasScript ? .other : work.isRead ? .get : .put
        let slot = RespSlot(
            shape: .value, access: work.access, operation: operation,
            version: self.session.version, bytes: bytes, values: max(1, work.names.count),
            started: self.shell.now.instant)
        // Such commands may change the session, and their answers come right behind.
        if work.hasLater, self.shell.hasRoom(forRequest: bytes) { self.isHeldUp = true }
        self.enter(slot, .work(work, isExec: isExec))
    }

    /// Begins isolated commands whose place in the pipeline is `number`.
    func begin(_ work: KeyWork, isExec: Bool, _ number: UInt32) {
        let (shell, bytes) = (self.shell, self.detachBytes(of: number))
        KeyTransaction.run(work, on: shell) { [weak self] outcome in
            shell.requestBytes -= bytes
            guard let self else { return }
            guard work.hasLater else {
                var answer = outcome.answer
                if isExec, case .done(let answers) = outcome { answer = .array(answers) }
                return self.complete(number, answer)
            }
            if case .done(let answers) = outcome, self.context != nil {
                self.complete(number, .header(answers.count))
                self.answer(work.parts, answers)
            } else {
                self.complete(number, outcome.answer)
            }
            self.isHeldUp = false
            self.resumeReading()
        }
    }

    /// Answers the commands of an isolated `EXEC`, and runs those that were left for afterwards.
    private func answer(_ parts: [KeyWork.Part], _ answers: [RespAnswer]) {
        let now = self.shell.clusterTime
        for (part, answer) in zip(parts, answers) {
            if case .later(let words) = part {
                self.carryOut(self.session.step(words, at: now), words.keptBytes)
            } else {
                self.complete(self.reserve(version: self.session.version), .done(answer))
            }
        }
    }

    // MARK: - Each by itself

    /// Begins the commands of an `EXEC` that is not isolated, and answers them together.
    func execute(_ commands: [RespParser]) {
        self.answer(.header(commands.count))
        let (now, stages) = (self.shell.clusterTime, ExecStages())
        (self.session.isInExec, self.filling) = (true, stages)
        for words in commands {
            stages.feedsConsumers = RespCommand(words)?.feedsConsumers ?? false
            self.carryOut(self.session.step(words, at: now), words.keptBytes)
        }
        (self.session.isInExec, self.filling, stages.isBusy) = (false, nil, false)
        self.advance(stages)
        // A later command must not overtake one that waits for its stage.
        if !stages.hasBegunAll { self.isHeldUp = true }
    }

    /// A command of such an `EXEC` is over.
    func noteEnd(of slot: RespSlot, _ state: RespSlot.State, in stages: ExecStages) {
        if slot.access.isWrite, state.isFailure { stages.hasFailed = true }
        stages.noteEnd()
        guard !stages.isBusy, !stages.hasBegunAll else { return }
        self.advance(stages)
        guard stages.hasBegunAll else { return }
        self.isHeldUp = false
        // The flush at the end of the turn reads on.
        self.announceOutput()
    }

    private func advance(_ stages: ExecStages) {
        stages.isBusy = true
        defer { stages.isBusy = false }
        while let numbers = stages.next() {
            let refusal = "UNAVAILABLE an earlier write of this transaction failed; this command was not run"
            let hasFailed = stages.hasFailed
            for number in numbers {
                if hasFailed {
                    self.complete(number, .done(.error(refusal)))
                } else {
                    self.goOn(number, after: nil, .waiting)
                }
            }
        }
    }
}
