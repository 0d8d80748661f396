import GyreBase
import GyreCausality
import GyreMessages
import GyreNode
import GyreWire
import NIOCore

/// Answers, in the order of their commands.
extension RespConnection {
    /// Answers a command that asks the node nothing.
    func answer(_ answer: RespAnswer) {
        guard !self.pipeline.isEmpty else {
            if !self.session.isSilent { self.write(.done(answer), .value, self.session.version) }
            return
        }
        // It waits for the earlier ones. A client can have anything sent back to it, so this is charged like a value. What tells of
        // something that was done, such as `QUEUED` or the head of an `EXEC`, is no longer than a refusal and always goes out.
        let bytes = answer.bytesExpected
        let isTooMuch = bytes > MemoryBudget.wordBytes && !self.shell.hasRoom(forRequest: bytes)
        let state = RespSlot.State.done(isTooMuch ? .overloaded : answer)
        let slot = RespSlot(
            shape: .value, access: .none, operation: .other, version: self.session.version, bytes: state.bytes,
            values: 0, started: self.shell.now.instant)
        slot.answerBytes = state.bytes
        slot.state = state
        _ = self.append(slot)
        self.answerBytesHeld += slot.answerBytes
        self.charge(slot.bytes)
    }

    /// The node has answered one request of a command.
    func reply(_ response: ClientResponse, to request: UInt64) {
        let number = UInt32(truncatingIfNeeded: request >> 32)
        guard let index = self.pipeline.index(of: number) else { return }
        self.pace.note(response)
        if let job = self.pipeline[index].job {
            job.take(response, part: Int(UInt32(truncatingIfNeeded: request)), at: self.shell.clusterTime)
        } else {
            self.complete(number, .answered(self.shell.bounded(response)))
        }
    }

    /// Answers a command whose answer may have values.
    func complete(_ number: UInt32, _ answer: RespAnswer) {
        self.pace.note(answer.bytesExpected)
        self.complete(number, .done(answer))
    }

    func complete(_ number: UInt32, _ state: RespSlot.State) {
        guard let index = self.pipeline.index(of: number) else { return }
        let slot = self.pipeline[index]
        guard case .waiting = slot.state else { return }
        self.pipeline.touch(number, .none)
        let (operation, bytes) = (slot.operation, slot.bytes)
        self.valuesWaiting -= slot.values
        self.answerBytesHeld -= slot.answerBytes
        if bytes != 0 { self.charge(-bytes) }
        let span = self.shell.now.instant.since(slot.started)
        switch state {
        case .answered(let response):
            self.shell.counters.record(operation, response, valueBytes: bytes, took: span)
        case .done(.error): self.shell.counters.record(operation, .refused, took: span)
        case .waiting, .done: self.shell.counters.record(operation, .done, took: span)
        }
        let followers = slot.followers
        let written = followers.isEmpty ? nil : slot.written
        if index == 0 {
            // Only a flush reads on, or closes.
            if slot.isSilent { self.announceOutput() } else { self.write(state, slot.shape, slot.version) }
            self.removeFirst()
            self.writeHeld()
        } else {
            slot.end(state)
            self.answerBytesHeld += slot.answerBytes
        }
        for follower in followers { self.goOn(follower, after: written, state) }
        guard slot.outlivesClient else { return }
        if let stages = slot.stages { self.noteEnd(of: slot, state, in: stages) }
        self.outliving -= 1
        if self.outliving == 0, self.isInactive { self.forget() }
    }

    /// A command that was waited for is over.
    func goOn(_ number: UInt32, after written: ByteBuffer?, _ state: RespSlot.State) {
        guard let index = self.pipeline.index(of: number), let step = self.pipeline[index].step else { return }
        if self.pipeline[index].isAnsweredByWrite {
            if case .answered(.stored) = state, let written {
                return self.complete(number, .done(.bulk(written)))
            }
            // The write did not happen, or not for certain: the read has to be done. It must not show what came behind it.
            self.pipeline[index].isAnsweredByWrite = false
            self.answerBytesHeld -= self.pipeline[index].answerBytes
            self.pipeline[index].answerBytes = 0
            if self.pipeline.isChanged(self.pipeline[index].access, after: number) {
                let reason = "ERR the write before this read has failed, and a later write followed it; read again"
                return self.complete(number, .done(.error(reason)))
            }
            self.pipeline.touch(number, self.pipeline[index].access)
        }
        if let next = self.pipeline.blocker(of: self.pipeline[index].access, before: number) {
            return self.wait(number, step, for: next)
        }
        self.pipeline[index].step = nil
        self.pipeline[index].started = self.shell.now.instant
        self.begin(number, step)
    }

    /// Writes the answers that waited for one that is written now.
    private func writeHeld() {
        while !self.pipeline.isEmpty {
            if case .waiting = self.pipeline[0].state { break }
            self.answerBytesHeld -= self.pipeline[0].answerBytes
            if self.pipeline[0].bytes != 0 { self.charge(-self.pipeline[0].bytes) }
            if !self.pipeline[0].isSilent {
                self.write(self.pipeline[0].state, self.pipeline[0].shape, self.pipeline[0].version)
            }
            self.removeFirst()
        }
    }

    private func write(_ state: RespSlot.State, _ shape: RespShape, _ version: RespVersion) {
        guard !self.isInactive else { return }
        if case .answered(.found(let record)) = state, record.readableBytes >= ConnectionOutput.lookBytes,
            case (let value, isCollection: false)? = Siblings.latest(of: record)
        {
            RespEncoder.beginBulk(count: value.readableBytes, into: &self.output.bytes)
            self.pass(value)
            return RespEncoder.endLine(&self.output.bytes)
        }
        let added = self.output.append(state, shape, version)
        self.note(added)
    }
}
