import GyreBase
import GyreMessages
import GyreNode
import GyreWire
import NIOCore

/// What a command of a client was about that other clients may want to hear of.
enum RespNews {
    /// A list or a sorted set has come into being, which others may wait for.
    case filled(ObjectName)
    case gone(ObjectName)
}

/// Notices of deleted and expired keys, for those who listen to Redis's channels for them. Confined to the shell's loop.
///
/// They cost something on every node, and so are sent only while somebody listens: a node with such a listener says so every ten seconds.
struct KeyNotices {
    /// The channel on which nodes say that.
    static let channel = ByteBuffer(string: "\0notices")
    /// What `CONFIG GET notify-keyspace-events` says: generic and expired, as keyspace and as keyevent.
    static let flags = "gxKE"
    /// How the names of Redis's channels begin.
    private static let beginning = "__key"

    /// Until then others want to hear of this node's keys.
    var until = Instant.start
    /// While somebody listens here.
    var timer: RepeatedTask?

    /// Whether a channel or a pattern is about keys.
    static func isMeant(by topic: Topics.Topic) -> Bool {
        topic.name.readableBytesView.starts(with: self.beginning.utf8)
    }
}

extension NodeShell {
    private static let noticesInterval = TimeSpan.seconds(10)

    /// A client listens to a topic, or does so no more.
    func noteNotices() {
        let isWanted = self.redis.topics.hasKeyTopics
        guard isWanted != (self.redis.notices.timer != nil) else { return }
        guard isWanted else {
            self.redis.notices.timer?.cancel()
            self.redis.notices.timer = nil
            return
        }
        let interval = TimeAmount.nanoseconds(Self.noticesInterval.nanoseconds)
        let bound = NIOLoopBound(self, eventLoop: self.loop)
        self.redis.notices.timer = self.loop.scheduleRepeatedTask(initialDelay: .zero, delay: interval) { _ in
            bound.value.readClock()
            bound.value.tellNodes(ByteBuffer(), on: KeyNotices.channel)
            bound.value.wantNotices()
        }
    }

    /// Somebody on some node listens.
    func wantNotices() {
        let span = Self.noticesInterval * 3
        self.redis.notices.until = self.now.instant.advanced(by: span)
        self.deliver(.tellExpired(span))
    }

    /// Tells whoever may want to hear it.
    func tell(_ news: [RespNews]) {
        for one in news {
            switch one {
            case .filled(let name): self.redis.waiters.tell(name, isFilled: true)
            case .gone(let name): self.tell("del", [name])
            }
        }
    }

    /// Tells listeners what became of keys.
    func tell(_ event: String, _ names: [ObjectName]) {
        guard self.now.instant < self.redis.notices.until else { return }
        for name in names {
            guard let database = (0..<RespSession.databases).first(where: { RespSession.bucket(of: $0) == name.bucket })
            else { continue }
            var channel = ByteBuffer(string: "__keyspace@\(database)__:")
            channel.writeImmutableBuffer(name.key)
            _ = self.publish(ByteBuffer(string: event), on: channel)
            _ = self.publish(name.key, on: ByteBuffer(string: "__keyevent@\(database)__:\(event)"))
        }
    }
}
