import GyreBase
import GyreCausality
import GyreExecutor
import GyreMessages
import NIOCore

/// The value of `notify-keyspace-events`. If nodes disagree, the value that was set last wins.
struct NotificationSetting: Comparable {
    private static let all = String(KeyEvent.Class.allCases.map(\.rawValue))

    /// The letters of the enabled event classes, plus `K` for keyspace channels and `E` for keyevent channels.
    private let letters: Set<Character>
    /// When the setting was made, in milliseconds of cluster time, or 0 if it has never been set.
    let setAt: UInt64

    /// Creates the default setting.
    init() { (self.letters, self.setAt) = ([], 0) }

    init(_ text: ByteBuffer, setAt: UInt64) throws(ReplyError) {
        let refusal = "ERR CONFIG SET failed (possibly related to argument 'notify-keyspace-events') - "
        let letters = Set(Set(text.readableBytesView).map { Character(UnicodeScalar($0)) })
        guard letters.isSubset(of: Set(Self.all + "AKEmn")) else {
            throw ReplyError(refusal + "Invalid event class character. Use 'Ag$lshzxeKEtmdn'.")
        }
        guard letters.isDisjoint(with: Set("mn")) else {
            throw ReplyError(refusal + "Gyre does not support the event classes m and n.")
        }
        (self.letters, self.setAt) = (letters.contains("A") ? letters.union(Self.all) : letters, setAt)
    }

    func contains(_ letter: Character) -> Bool { self.letters.contains(letter) }

    /// The value as Redis shows it.
    var text: String {
        (self.letters.isSuperset(of: Self.all) ? "A" : Self.all.filter(self.contains))
            + "KE".filter(self.contains)
    }

    func encode(into writer: inout ByteWriter) {
        writer.writeVarint(self.setAt)
        writer.writeCounted(self.text)
    }

    init?(decoding reader: inout ByteReader) {
        guard let setAt = try? reader.readVarint(), setAt < 1 << 63, let text = try? reader.readCounted(bytesMax: 64),
            let setting = try? NotificationSetting(text, setAt: setAt)
        else { return nil }
        self = setting
    }

    static func == (a: Self, b: Self) -> Bool { (a.setAt, a.text) == (b.setAt, b.text) }
    static func < (a: Self, b: Self) -> Bool { (a.setAt, a.text) < (b.setAt, b.text) }
}

/// Keyspace notifications. They cost work on every node, so they are sent only while there is a subscriber. A node with
/// such a subscriber announces that every ten seconds, and on each new link.
final class Notifications {
    private static let interval = TimeSpan.seconds(10)

    private unowned let service: RedisService
    var setting = NotificationSetting() {
        didSet {
            guard self.setting != oldValue else { return }
            if self.isWanted { self.announce() }
            self.save?("\(self.setting.setAt) \(self.setting.text)\n")
        }
    }
    /// Stores the text from which `restore` recovers the setting.
    var save: ((String) -> Void)?
    /// How many subscriptions of this node are to keyspace channels.
    private var subscriptions = 0
    /// The number of subscriptions to patterns such as `*`, which get only the notifications that the setting enables.
    private var widePatterns = 0
    private var announceAt = Instant.start
    /// Notifications are sent until this time, which each announcement of a subscriber extends.
    private var wantedUntil = Instant.start

    init(_ service: RedisService) { self.service = service }

    /// Adopts the setting that an earlier process has saved. Returns false if the text is malformed.
    func restore(_ saved: String) -> Bool {
        let words = saved.split(whereSeparator: \.isWhitespace)
        guard (1...2).contains(words.count), let setAt = UInt64(words[0]), setAt < 1 << 63,
            let setting = try? NotificationSetting(ByteBuffer(string: words.dropFirst().joined()), setAt: setAt)
        else { return false }
        self.setting = max(self.setting, setting)
        return true
    }

    /// Whether `channel` is a keyspace or keyevent channel.
    static func isNotificationChannel(_ channel: ByteBuffer) -> Bool {
        let bytes = channel.readableBytesView
        return bytes.starts(with: "__keyspace@".utf8) || bytes.starts(with: "__keyevent@".utf8)
    }

    /// Returns the database of a notification channel, and the key for a keyspace channel. Returns nil if the channel
    /// names no database.
    static func subject(of channel: ByteBuffer) -> (bucket: ByteBuffer, key: ByteBuffer?)? {
        let rest = channel.readableBytesView.dropFirst("__keyspace@".utf8.count)
        let digits = rest.prefix(2).prefix { (UInt8(ascii: "0")...UInt8(ascii: "9")).contains($0) }
        guard let database = Int(String(decoding: digits, as: UTF8.self)), database < Database.count,
            rest.dropFirst(digits.count).starts(with: "__:".utf8)
        else { return nil }
        let namesKey = channel.readableBytesView.starts(with: "__keyspace@".utf8)
        return (Database.buckets[database], namesKey ? ByteBuffer(rest.dropFirst(digits.count + 3)) : nil)
    }

    /// Records that a client of this node has subscribed or unsubscribed.
    func note(_ subscription: Subscription, isSubscribed: Bool) {
        let (name, wasWanted) = (subscription.name.readableBytesView, self.isWanted)
        if name.starts(with: "__key".utf8) {
            self.subscriptions += isSubscribed ? 1 : -1
        } else if subscription.isPattern, "__key".utf8.starts(with: name.prefix { !"*?[\\".utf8.contains($0) }) {
            self.widePatterns += isSubscribed ? 1 : -1
        }
        if self.isWanted, !wasWanted { self.announce() }
    }

    private var isWanted: Bool {
        self.subscriptions > 0 || self.widePatterns > 0 && (self.setting.contains("K") || self.setting.contains("E"))
    }

    /// Whether a pattern that matches the channel receives the message. `del` and `expired` are sent even if the
    /// setting does not enable them, but then only to patterns that begin with `__key`.
    func reaches(_ pattern: ByteBuffer, _ message: ByteBuffer, on channel: ByteBuffer) -> Bool {
        guard Self.isNotificationChannel(channel), !pattern.readableBytesView.starts(with: "__key".utf8) else {
            return true
        }
        let namesKey = Self.subject(of: channel)?.key != nil
        let event =
            namesKey
            ? message.readableBytesView : channel.readableBytesView.drop { $0 != UInt8(ascii: ":") }.dropFirst()
        let isDelete = event.elementsEqual("del".utf8)
        guard isDelete || event.elementsEqual("expired".utf8) else { return true }
        return self.setting.contains(isDelete ? "g" : "x") && self.setting.contains(namesKey ? "K" : "E")
    }

    /// Whether the message is a notification that another node delivers to Redis Cluster clients, which subscribe on
    /// every node.
    func concernsOtherNode(_ message: ByteBuffer, on channel: ByteBuffer) -> Bool {
        guard self.service.isClusterNode, Self.isNotificationChannel(channel),
            let subject = Self.subject(of: channel)
        else { return false }
        return !self.service.clusterMode.redirection.holds(subject.key ?? message)
    }

    func onSecond(at now: Instant) {
        if self.isWanted, now >= self.announceAt { self.announce() }
        self.service.executor.wantsEvents = now < self.wantedUntil
    }

    func onPeerUp(_ node: NodeID) {
        if self.isWanted { self.service.send(.notificationsWanted, to: node) }
    }

    private func announce() {
        self.announceAt = self.service.host.instant.advanced(by: Self.interval)
        self.service.send(.notificationsWanted)
        self.onWanted()
    }

    /// Turns notifications on, because some node has a subscriber.
    func onWanted() {
        self.wantedUntil = self.service.host.instant.advanced(by: Self.interval * 3)
        self.service.executor.wantsEvents = true
        self.service.host.reportChanges(for: Self.interval * 3)
    }

    /// Sends the notification for a write that did not go through the executor.
    func send(_ change: Change) {
        switch change.kind {
        case .set(let hasTTL):
            self.send(KeyEvent(change.name, .string, "set"))
            if hasTTL { self.send(KeyEvent(change.name, .generic, "expire")) }
        case .incremented: self.send(KeyEvent(change.name, .string, KeyEvent.incrementEvent))
        case .deleted: self.send(KeyEvent(change.name, .generic, "del"))
        case .members(let kind): self.send(KeyEvent(change.name, KeyEvent.Class(kind), kind.changeEvent))
        }
    }

    func send(_ event: KeyEvent) {
        guard self.service.executor.wantsEvents, let database = Database.buckets.firstIndex(of: event.name.bucket)
        else { return }
        let isSet = self.setting.contains(event.class.rawValue)
        // If the class of a rename or move is not enabled, the source key is reported as deleted.
        let name = event.event.hasSuffix("_from") && !isSet ? "del" : event.event
        let needsNoSetting = name == "del" || name == "expired"
        if needsNoSetting || isSet && self.setting.contains("K") {
            var channel = ByteBuffer(string: "__keyspace@\(database)__:")
            channel.writeImmutableBuffer(event.name.key)
            self.service.publish(ByteBuffer(string: name), on: channel)
        }
        if needsNoSetting || isSet && self.setting.contains("E") {
            self.service.publish(event.name.key, on: ByteBuffer(string: "__keyevent@\(database)__:\(name)"))
        }
    }
}
