import GyreBase
import GyreMessages
import NIOCore

/// The long messages for one peer, and the short ones that must not overtake them.
///
/// A short message waits if it concerns the same key or transaction (its *subject*) as an earlier message that the peer
/// has not read yet. A marker of tombstone collection waits for all earlier messages. See
/// docs/internals/wire.md#long-frames for the reasons.
struct BulkQueue {
    private enum Subject: Hashable {
        case key(ObjectName)
        case transaction(TransactionID)
    }

    private struct Entry {
        let message: PeerMessage
        let isLong: Bool
        let bytes: Int
    }

    /// A fixed size that is added for each message, so that the byte limit also bounds the number of messages.
    private static let overheadBytes = 256

    private var entries = CircularBuffer<Entry>()
    /// The subjects of the queued messages, and of those that `takeLong` has returned since the last `takeReleased`.
    private var subjects: Set<Subject> = []
    /// The number of messages that `takeLong` has returned since the last `takeReleased`.
    private(set) var takenCount = 0
    /// The size of the long messages that wait.
    private(set) var longBytes = 0
    /// The size of the short messages that wait.
    private(set) var shortBytes = 0

    /// The number of messages that wait.
    var count: Int { self.entries.count }

    /// Whether a short message must be appended instead of being sent at once.
    func delays(_ message: PeerMessage) -> Bool {
        guard !self.entries.isEmpty || self.takenCount > 0 else { return false }
        if message.isMarker { return true }
        return !self.subjects.isEmpty && !self.subjects.isDisjoint(with: Self.subjects(of: message))
    }

    /// Appends a long message, or a short one that must be delayed.
    mutating func append(_ message: PeerMessage) {
        let bytes = message.recordBytes
        let entry = Entry(message: message, isLong: bytes >= PeerMessage.longBytes, bytes: bytes + Self.overheadBytes)
        if entry.isLong { self.longBytes += entry.bytes } else { self.shortBytes += entry.bytes }
        self.entries.append(entry)
        self.subjects.formUnion(Self.subjects(of: message))
    }

    /// Removes the first message if it is long. It continues to delay related messages until `takeReleased` is called.
    mutating func takeLong() -> PeerMessage? {
        guard let entry = self.entries.first, entry.isLong else { return nil }
        self.entries.removeFirst()
        self.longBytes -= entry.bytes
        self.takenCount += 1
        return entry.message
    }

    /// Removes and returns, in order, the short messages that no longer need to wait. Call this once the peer has read
    /// all messages that were taken.
    mutating func takeReleased() -> [PeerMessage] {
        let entries = self.entries
        self = BulkQueue()
        var released: [PeerMessage] = []
        for entry in entries {
            if entry.isLong || self.delays(entry.message) {
                self.append(entry.message)
            } else {
                released.append(entry.message)
            }
        }
        return released
    }

    /// The keys and the transaction that `message` concerns. A lock renewal has none, because it must not wait: it
    /// keeps the lock alive while a long message is sent.
    private static func subjects(of message: PeerMessage) -> [Subject] {
        switch message {
        case .replicate(_, let name, _, _, _), .fetch(_, let name, _), .fetchTail(_, let name, _),
            .hint(_, _, let name, _), .fetchHint(_, _, let name, _), .lock(.acquire(_, _, let name)),
            .lock(.acquireAndRead(_, _, let name)), .lock(.release(_, let name)), .lock(.withdraw(_, let name)):
            return [.key(name)]
        case .lock(.promise(let request)): return [.key(request.name)]
        case .forward(_, _, let request): return request.name.map { [Subject.key($0)] } ?? []
        case .transaction(_, .renew): return []
        case .transaction(let id, .lock(_, _, let names, _)): return [.transaction(id)] + names.map(Subject.key)
        case .transaction(let id, let message): return [.transaction(id)] + message.records.map { Subject.key($0.name) }
        case .traced(_, let message): return self.subjects(of: message)
        default: return []
        }
    }
}
