import GyreRedis
import NIOCore

/// The keys whose current state in the source has not reached the cluster. A key stays in the set until a later attempt
/// succeeds.
struct OutstandingKeys {
    enum Cause: Equatable {
        /// Gyre cannot store the value. Only another write to the source can resolve this.
        case unsupported
        /// Reading or writing the key has failed, for this reason.
        case failed(String)
        /// The cluster has a different value, and the key was never copied.
        case conflict
        /// The key was copied, and then both a client of the cluster and the source changed it. The client's write stays.
        case superseded
    }

    private var causes: [SourceKey: Cause] = [:]
    private var supersededCount = 0

    var isEmpty: Bool { self.causes.isEmpty }
    var keys: [SourceKey] { Array(self.causes.keys) }

    /// Whether some write to the source has neither been copied nor been superseded by a client of the cluster.
    var withholdsAcknowledgement: Bool { self.causes.count > self.supersededCount }

    /// The text for the status line, or nil if no key is outstanding.
    var summary: String? {
        guard let example = self.causes.keys.first else { return nil }
        guard self.causes.count > 1 else { return "1 key has not been copied: \(example.text)" }
        return "\(self.causes.count) keys have not been copied, such as \(example.text)"
    }

    /// Nil for a key that is not outstanding.
    subscript(key: SourceKey) -> Cause? {
        get { self.causes[key] }
        set {
            if self.causes.removeValue(forKey: key) == .superseded { self.supersededCount -= 1 }
            guard let cause = newValue else { return }
            // Copy the key, because a slice would retain the whole buffer that it was read from.
            self.causes[SourceKey(key.database, ByteBuffer(bytes: key.key.readableBytesView))] = cause
            if cause == .superseded { self.supersededCount += 1 }
        }
    }

    /// Keys for which another attempt may succeed without a write to the source.
    func retryable(limit: Int) -> [SourceKey] {
        Array(self.causes.lazy.filter { $0.value != .unsupported }.map(\.key).prefix(limit))
    }
}
