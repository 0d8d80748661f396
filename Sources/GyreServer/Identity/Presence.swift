import GyreBase
import NIOCore

/// The time at which a node last took part in its cluster, which it writes to disk about once a minute. After a
/// restart, this shows how long the cluster has run without the node.
///
/// An outage of the whole cluster does not count as an absence, so each node also reports since when it has been
/// running. The times come from wall clocks. Clock skew is harmless if it is much less than the longest allowed
/// absence.
struct Presence: Equatable, Sendable {
    /// The latest recorded time.
    private(set) var last: WallTime
    /// Since when the node has been running, ignoring short pauses between incarnations. It is never later than `last`.
    private(set) var since: WallTime

    /// Creates the first record of a node.
    init(first: WallTime) {
        self.last = first
        self.since = first
    }

    /// Advances `last` to `now`. A clock that was set back changes nothing.
    mutating func note(_ now: WallTime) { self.last = max(self.last, now) }

    /// Begins a new incarnation. `since` restarts if the node was down for longer than `pauseMax`.
    mutating func resume(at now: WallTime, pauseMax: TimeSpan) {
        if self.absence(from: self.last, at: now) > pauseMax { self.since = now }
        self.note(now)
    }

    /// How long the cluster has run without this node. `member` is the time since which another member has been
    /// running.
    func absence(from member: WallTime, at now: WallTime) -> TimeSpan {
        let from = max(self.last, member)
        guard now > from else { return .zero }
        return .milliseconds(Int64(clamping: now.milliseconds - from.milliseconds))
    }

    // MARK: - Encoding

    /// 16 bytes: `last`, then `since`, in milliseconds since the epoch, big-endian.
    var document: ByteBuffer {
        var buffer = ByteBuffer()
        buffer.writeInteger(self.last.milliseconds)
        buffer.writeInteger(self.since.milliseconds)
        return buffer
    }

    /// Decodes `document`. Returns nil if it is invalid, which only disables the absence check.
    init?(document: ByteBuffer) {
        var rest = document
        guard let last = rest.readInteger(as: UInt64.self), let since = rest.readInteger(as: UInt64.self),
            rest.readableBytes == 0, since <= last
        else { return nil }
        self.last = WallTime(milliseconds: last)
        self.since = WallTime(milliseconds: since)
    }
}
