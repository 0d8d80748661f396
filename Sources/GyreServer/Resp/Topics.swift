import GyreMembership
import GyreMessages
import GyreWire
import NIOCore

/// Who listens to which channels, on this node. Confined to the shell's loop.
///
/// A message goes to those who are here now, and is kept for nobody.
final class Topics {
    /// What a client listens to.
    enum Topic: Hashable {
        case channel(ByteBuffer)
        case pattern(ByteBuffer)

        var name: ByteBuffer {
            switch self {
            case .channel(let name), .pattern(let name): name
            }
        }
    }

    private var channels: [ByteBuffer: [UInt64: RespConnection]] = [:]
    private var patterns: [ByteBuffer: (pattern: RespPattern, listeners: [UInt64: RespConnection])] = [:]

    /// How often somebody listens for what becomes of keys.
    private var keyListeners = 0
    /// Whether anybody does.
    var hasKeyTopics: Bool { self.keyListeners > 0 }

    /// Adds a listener.
    func add(_ connection: RespConnection, to topic: Topic) {
        if KeyNotices.isMeant(by: topic) { self.keyListeners += 1 }
        switch topic {
        case .channel(let name): self.channels[name, default: [:]][connection.id] = connection
        case .pattern(let name):
            guard let pattern = RespPattern(name) else { return }
            self.patterns[name, default: (pattern, [:])].listeners[connection.id] = connection
        }
    }

    /// Takes a listener away.
    func remove(_ connection: RespConnection, from topic: Topic) {
        if KeyNotices.isMeant(by: topic) { self.keyListeners -= 1 }
        switch topic {
        case .channel(let name):
            self.channels[name]?[connection.id] = nil
            if self.channels[name]?.isEmpty ?? false { self.channels[name] = nil }
        case .pattern(let name):
            self.patterns[name]?.listeners[connection.id] = nil
            if self.patterns[name]?.listeners.isEmpty ?? false { self.patterns[name] = nil }
        }
    }

    /// Hands a message to those who listen here; returns how many times.
    @discardableResult
    func publish(_ message: ByteBuffer, on channel: ByteBuffer) -> Int {
        var count = 0
        if let listeners = self.channels[channel] {
            for connection in listeners.values {
                connection.push([.text("message"), .bulk(channel), .bulk(message)])
            }
            count += listeners.count
        }
        for (name, entry) in self.patterns where entry.pattern.matches(channel) {
            for connection in entry.listeners.values {
                connection.push([.text("pmessage"), .bulk(name), .bulk(channel), .bulk(message)])
            }
            count += entry.listeners.count
        }
        return count
    }

    // MARK: - What `PUBSUB` tells

    /// Channels with listeners that match a pattern, in their order.
    func names(like pattern: RespPattern?) -> [ByteBuffer] {
        self.channels.keys.filter { pattern?.matches($0) ?? true }
            .sorted { $0.readableBytesView.lexicographicallyPrecedes($1.readableBytesView) }
    }
    func listenerCount(of channel: ByteBuffer) -> Int { self.channels[channel]?.count ?? 0 }
    var patternCount: Int { self.patterns.count }
}

extension NodeShell {
    /// Hands a client's message to the listeners of all nodes; returns how many there are here.
    func publish(_ message: ByteBuffer, on channel: ByteBuffer) -> Int {
        self.tellNodes(message, on: channel)
        return self.redis.topics.publish(message, on: channel)
    }

    /// Hands a message to all other nodes.
    func tellNodes(_ message: ByteBuffer, on channel: ByteBuffer) {
        for link in self.links.all where !link.send(.published(channel: channel, message: message)) {
            self.counters.peerMessagesDropped += 1
        }
    }

    /// Another node has handed on a message. Channels that begin with a zero are the nodes' own; a client's message there does no harm.
    func receive(_ message: ByteBuffer, on channel: ByteBuffer) {
        switch channel {
        case Waiters.channel: self.redis.waiters.hear(message)
        case ScriptStore.channel: self.redis.scripts.forget()
        case KeyNotices.channel: self.wantNotices()
        default: self.redis.topics.publish(message, on: channel)
        }
    }
}
