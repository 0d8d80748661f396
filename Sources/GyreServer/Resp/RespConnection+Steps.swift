import GyreBase
import GyreMessages
import GyreNode
import GyreWire
import NIOCore

/// Carrying out what a command leads to.
extension RespConnection {
    /// Answers the command, or gives it a place in the pipeline.
    func carryOut(_ step: RespStep, _ commandBytes: Int) {
        switch step {
        case .answer(let answer): self.answer(self.shell.bounded(answer))
        case .ask(let request, let shape, let access):
            let slot = RespSlot(
                shape: shape, access: access, operation: OperationLabel.of(request), version: self.session.version,
                bytes: request.valueBytes, values: shape == .value ? 1 : 0, started: self.shell.now.instant)
            if shape == .stored, case .write(.put(let put)) = request, put.timeToLiveMilliseconds == nil {
                slot.written = put.value
            }
            self.enter(slot, step)
        case .run(let job, let access, let operation, let values):
            let slot = RespSlot(
                shape: .value, access: access, operation: operation, version: self.session.version,
                bytes: commandBytes, values: values, started: self.shell.now.instant)
            slot.job = job
            self.enter(slot, step)
        case .act(let name, _, _, let operation):
            self.enter(
                RespSlot(
                    shape: .value, access: RespAccess(.step, name), operation: operation,
                    version: self.session.version,
                    bytes: commandBytes, values: 1, started: self.shell.now.instant), step)
        case .flush: self.enter(step, .databases, 0, as: .delete)
        case .information(let sections): self.answer(.text(self.information.text(sections)))
        case .settings(let patterns): self.answer(self.information.settings(patterns))
        case .work(let work, let isExec): self.enter(work, isExec: isExec, commandBytes)
        case .publish(let message, let channel):
            guard self.pipeline.isEmpty, self.filling == nil else {
                return self.enter(step, RespAccess(mode: .publish, token: nil), commandBytes)
            }
            self.answer(.integer(Int64(self.shell.publish(message, on: channel))))
        case .inspect(let command, let words): self.inspect(command, words)
        case .topics(let command, let words): self.carryOut(topics: command, words)
        case .loadScript(let body): self.loadScript(body)
        case .findScripts: self.enter(step, .everything, commandBytes)
        case .time: self.answer(.time(self.shell.clusterTime))
        case .transaction(let commands): self.execute(commands)
        case .block(let group, let names, _): self.wait(for: group, names, commandBytes)
        case .login(let login): self.logIn(login)
        case .acl(let words): self.carryOut(acl: words)
        case .reset:
            self.leaveAll()
            self.access.become(self.certified, self.shell.access)
            self.answer(.simple("RESET"))
        case .end(let answer):
            self.answer(answer)
            self.endAfterAnswers()
        case .browser: self.refuseBrowser()
        }
    }

    /// Gives a place in the pipeline to a command whose answer has no values.
    func enter(_ step: RespStep, _ access: RespAccess, _ bytes: Int, as operation: OperationLabel = .other) {
        self.enter(
            RespSlot(
                shape: .value, access: access, operation: operation, version: self.session.version, bytes: bytes,
                values: 0, started: self.shell.now.instant), step)
    }

    /// Lets the client wait until there is something to take; meanwhile nothing else of it is begun.
    private func wait(for group: RespGroup, _ names: [ObjectName], _ bytes: Int) {
        guard self.shell.hasRoom(forRequest: bytes) else { return self.answer(.overloaded) }
        self.isHeldUp = true
        let number = self.reserve(version: self.session.version, bytes: bytes)
        let waiter = Waiter(self.shell, group, names) { [weak self] answer in
            guard let self else { return }
            self.waiter = nil
            self.isHeldUp = false
            if answer == nil, let index = self.pipeline.index(of: number) {
                self.pipeline[index].isSilent = true
                self.endAfterAnswers()
            }
            self.complete(number, .done(answer ?? .null))
            self.resumeReading()
        }
        self.waiter = waiter
        waiter.begin()
        if self.hasClientLeft { waiter.leave() } else if self.shell.isStopping { waiter.hurry() }
    }

    private var information: RespInformation {
        RespInformation(shell: self.shell, port: self.context?.localAddress?.port ?? 0)
    }
}
