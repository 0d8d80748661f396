import GyreBase
import NIOCore

/// Tracks whether this incarnation may take part in the cluster, and when to record its presence on disk.
///
/// A node that may have been away for too long still starts if no peer responds. It then records nothing until a peer
/// confirms its return. Otherwise its next start would find a recent record and skip the check.
struct PresenceState {
    /// The longest pause between incarnations that still counts as continuous presence. Half of `awayMax` applies if
    /// that is shorter.
    private static let pauseMost = TimeSpan.seconds(3_600)

    private let check: IdentityCheck
    private var presence: Presence?
    private var notedAt: Instant?
    /// Whether the node may take part.
    var isConfirmed: Bool
    /// Whether a query to the peers is in flight.
    var isAsking = false

    /// Continues from the presence that is recorded on disk.
    init(_ check: IdentityCheck, isConfirmed: Bool) {
        self.check = check
        self.presence = check.presence
        self.isConfirmed = isConfirmed
    }

    /// Since when the node has been present, or nil while its return is unconfirmed.
    func since(at now: WallTime) -> WallTime? { self.isConfirmed ? self.noted(now).since : nil }

    /// The document to write now, or nil if no write is due.
    mutating func due(at now: Now, every interval: TimeSpan) -> ByteBuffer? {
        guard self.isConfirmed else { return nil }
        if let last = self.notedAt, now.instant.since(last) < interval { return nil }
        let presence = self.noted(now.wall)
        self.presence = presence
        self.notedAt = now.instant
        return presence.document
    }

    private func noted(_ now: WallTime) -> Presence {
        var presence = self.presence ?? Presence(first: now)
        if self.notedAt == nil {
            let half = self.check.awayMax.map { $0 / 2 } ?? Self.pauseMost
            presence.resume(at: now, pauseMax: min(half, Self.pauseMost))
        } else {
            presence.note(now)
        }
        return presence
    }

    /// The check to run against the peers, or nil if none is needed or one is in flight.
    func question() -> IdentityCheck? { self.isConfirmed || self.isAsking ? nil : self.check }
}
