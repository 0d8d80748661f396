import GyreWire
import Logging
import NIOCore

/// Messages between clients.
extension RespConnection {
    /// Bytes that a listener may be behind; then its connection ends, as it would only get further behind.
    private static let behindMax = 32 << 20
    /// The most topics of one connection.
    private static let topicsMax = 65_536

    /// Hands the client something that it did not ask for now.
    func push(_ parts: [RespAnswer]) {
        guard !self.isClosing, let context = self.context else { return }
        let message = RespAnswer.push(parts)
        let behind = self.output.bytes.readableBytes + context.pendingBytes
        guard self.mayBeBehind(behind, before: message) else {
            self.shell.counters.slowReaders += 1
            self.shell.notice(
                behind > Self.behindMax
                    ? "client does not read its messages" : "--memory is used up, subscriber's connection closed",
                ["bytes": "\(behind)", "remote": "\(self.remote)"])
            self.isClosing = true
            return context.close(promise: nil)
        }
        self.note(self.output.append(.done(message), .value, self.session.version))
    }

    /// A message cannot wait or be refused, so without memory for it those go who have more than their share.
    private func mayBeBehind(_ behind: Int, before message: RespAnswer) -> Bool {
        let (memory, bytes) = (self.shell.memory, message.bytesExpected)
        guard bytes > memory.left else { return behind <= Self.behindMax }
        let share = memory.most / max(1, self.shell.connections.count)
        return behind + bytes <= min(max(share, MemoryBudget.shortAnswerBytes), Self.behindMax)
    }

    private func bytes(of topic: Topics.Topic) -> Int { topic.name.readableBytes + 4 * MemoryBudget.wordBytes }

    private func chargeTopics(_ change: Int) {
        self.topicBytes += change
        self.shell.memory.count(change)
    }

    /// Listens to topics, and says so for each.
    func listen(to topics: [Topics.Topic]) {
        defer { self.shell.noteNotices() }
        for topic in topics {
            guard self.topics.count < Self.topicsMax else {
                return self.answer(.error("ERR at most \(Self.topicsMax) channels and patterns"))
            }
            let bytes = self.bytes(of: topic)
            guard self.topicBytes + bytes <= MemoryBudget.shortAnswerBytes || bytes <= self.shell.memory.left else {
                return self.answer(.overloaded)
            }
            if self.topics.insert(topic).inserted {
                self.shell.redis.topics.add(self, to: topic)
                self.chargeTopics(bytes)
            }
            let isPattern = if case .pattern = topic { true } else { false }
            self.answer(self.note(isPattern ? "psubscribe" : "subscribe", topic.name))
        }
    }

    /// Stops listening to topics, or to all of a kind.
    func leave(_ topics: [Topics.Topic], _ word: String) {
        for topic in topics {
            if self.topics.remove(topic) != nil {
                self.shell.redis.topics.remove(self, from: topic)
                self.chargeTopics(-self.bytes(of: topic))
            }
            self.answer(self.note(word, topic.name))
        }
        if topics.isEmpty { self.answer(self.note(word, nil)) }
        self.shell.noteNotices()
    }

    private func note(_ word: String, _ name: ByteBuffer?) -> RespAnswer {
        .push([.text(word), name.map { .bulk($0) } ?? .null, .integer(Int64(self.topics.count))])
    }

    /// The connection has ended, or begins anew.
    func leaveAll() {
        for topic in self.topics { self.shell.redis.topics.remove(self, from: topic) }
        self.topics = []
        self.chargeTopics(-self.topicBytes)
        self.shell.noteNotices()
    }

    /// Carries out one of these commands.
    func carryOut(topics command: RespCommand, _ words: [ByteBuffer]) {
        let names = words.dropFirst()
        switch command {
        case .subscribe: self.listen(to: names.map { .channel($0) })
        case .psubscribe:
            guard names.allSatisfy({ $0.readableBytes <= RespPattern.bytesMax }) else {
                return self.answer(.error("ERR a pattern has at most \(RespPattern.bytesMax) bytes"))
            }
            self.listen(to: names.map { .pattern($0) })
        case .unsubscribe, .punsubscribe:
            let isPattern = command == .punsubscribe
            let all = self.topics.filter { if case .pattern = $0 { isPattern } else { !isPattern } }
            let named = names.map { isPattern ? Topics.Topic.pattern($0) : .channel($0) }
            self.leave(names.isEmpty ? Array(all) : named, command.rawValue)
        default: self.answer(self.describeTopics(words))
        }
    }

    /// What a client gets that listens and says something else than it may: with version 2 of the protocol it could not tell answers from messages.
    func answerListener(_ words: RespParser) -> RespStep? {
        guard self.session.version == .two else { return nil }
        switch RespCommand(words) {
        case .subscribe, .psubscribe, .unsubscribe, .punsubscribe, .quit, .reset: return nil
        case .ping where words.count <= 2:
            return .answer(.array([.text("pong"), words.count == 2 ? .bulk(words.argument(1)) : .text("")]))
        default:
            let name = words.shown(0, 128).lowercased()
            return .answer(
                .error(
                    "ERR Can't execute '\(name)': only (P|S)SUBSCRIBE / (P|S)UNSUBSCRIBE / PING / QUIT / RESET are allowed in this context"
                ))
        }
    }

    private func describeTopics(_ words: [ByteBuffer]) -> RespAnswer {
        let topics = self.shell.redis.topics
        switch RespParser.packed(words[1].readableBytesView) {
        case RespParser.packed("CHANNELS") where words.count <= 3:
            return .array(topics.names(like: words.count == 3 ? RespPattern(words[2]) : nil).map { .bulk($0) })
        case RespParser.packed("NUMSUB"):
            return .array(words.dropFirst(2).flatMap { [.bulk($0), .integer(Int64(topics.listenerCount(of: $0)))] })
        case RespParser.packed("NUMPAT") where words.count == 2: return .integer(Int64(topics.patternCount))
        default: return RespRefusal.subcommand("PUBSUB", RespParser(words: words)).answer
        }
    }
}
