import GyreBase
import GyreMessages
import GyreWire
import NIOCore

/// Commands for which the node has no room.
extension RespConnection {
    private static let overloaded: ByteBuffer = {
        var bytes = ByteBuffer()
        RespEncoder.error(RespFailure.text(.overloaded), into: &bytes)
        return bytes
    }()

    private static let watch = RespParser.packed("WATCH")

    /// From so many words on it is work to find out what a command means.
    private static let manyWords = 1_024

    /// Whether the command that has come, of so many bytes, is refused before it is looked at.
    func lacksRoom(for bytes: Int) -> Bool {
        guard !self.shell.hasRoom(forRequest: bytes, after: self.queuedBytes) else { return false }
        return self.parser.count >= Self.manyWords || RespCommand(self.parser) == .watch
            || self.session.queue?.isBroken == false && RespCommand(self.parser)?.isQueued == true
    }

    /// Refuses the command that has come. When it comes to this there are many, so each costs as little as can be: otherwise the
    /// node would do nothing else.
    func refuseAtOnce() {
        if self.parser.packedName == Self.watch, self.session.queue == nil { self.session.breakWatch() }
        self.parser.consume()
        self.shell.counters.record(.other, .overloaded, took: .zero)
        self.session.queue?.isBroken = true
        self.chargeQueue()
        guard !self.session.isSilent else { return }
        guard !self.pipeline.isEmpty else { return self.note(self.output.append(Self.overloaded, times: 1)) }
        self.pipeline.noteRefused()
        self.answerBytesHeld += Self.overloaded.readableBytes
    }

    /// Forgets the first command, which is answered, and answers those that were refused behind it.
    func removeFirst() {
        let refused = self.pipeline[0].refusedBehind
        self.pipeline.removeFirst()
        guard refused > 0 else { return }
        self.answerBytesHeld -= refused * Self.overloaded.readableBytes
        self.note(self.output.append(Self.overloaded, times: refused))
    }
}
