import GyreBase
import GyreCausality
import NIOCore

/// A compact summary of a value and its TTL, for comparisons.
public struct Fingerprint: Sendable {
    /// The digests of the whole stored value, and of the part that has not expired.
    private let digests: (stored: UInt64, shown: UInt64)
    private let expiry: UInt64
    /// When the value disappears: at its expiry, or when its last field expires.
    let end: UInt64

    /// Returns nil if the value does not exist or has expired at `now`.
    public init?(_ value: RedisValue?, expiry: UInt64?, at now: UInt64) {
        guard let value else { return nil }
        func digest(at time: UInt64) -> UInt64 {
            if case .string(let bytes) = value { return StableHash.xxh3(bytes, seed: 1) }
            var encoder = RDBEncoder()
            encoder.write(value, at: time)
            return StableHash.xxh3(encoder.bytes)
        }
        let fields = value.fieldExpiries(after: 0)
        self.expiry = expiry ?? .max
        if case .collection(let all) = value, all.count(at: 0) == fields.count {
            self.end = min(self.expiry, fields.max() ?? 0)
        } else {
            self.end = self.expiry
        }
        guard self.end > now else { return nil }
        let stored = digest(at: 0)
        self.digests = (stored, fields.contains { $0 <= now } ? digest(at: now) : stored)
    }

    func matches(_ other: Fingerprint, within tolerance: UInt64) -> Bool {
        (self.digests.shown == other.digests.shown || self.digests.stored == other.digests.stored)
            && max(self.expiry, other.expiry) - min(self.expiry, other.expiry) <= tolerance
    }
}

/// Decides what an import does with a key. By default, it replaces only values that it has written itself or has found
/// to be equal.
public struct ImportRule: Sendable {
    /// How a key in the cluster compares with the key in the source.
    public enum Verdict: Sendable {
        case equal
        /// The key may be written or deleted.
        case outdated
        /// The cluster had another value, or both sides have changed the key.
        case conflict
        /// A client of the cluster has changed the key since it was copied, and the source has not.
        case changedHere
        case onlyHere
    }

    /// By how many milliseconds the clocks of source, importer and cluster may differ on whether a key has expired.
    private static let clockMargin: UInt64 = 1_000

    /// Whether keys that the cluster had before the import may be replaced (`overwrites`) or deleted (`prunes`).
    public var (overwrites, prunes) = (false, false)
    /// Whether the source reports only the remaining TTL, which gives a slightly different expiry each time.
    public var hasVagueExpiries = false

    /// Creates a rule that leaves the cluster's other data untouched.
    public init() {}

    /// Compares a key in the source with the same key in the cluster.
    ///
    /// - Parameters:
    ///   - source: The value in the source, or nil if the key does not exist there.
    ///   - cluster: The value in the cluster, or nil if the key does not exist there.
    ///   - copied: The value that both had when they were last equal during this import.
    ///   - isOwn: Whether this import made the cluster's latest write of the key.
    public func verdict(source: Fingerprint?, cluster: Fingerprint?, copied: Fingerprint?, isOwn: Bool, at now: UInt64)
        -> Verdict
    {
        func isSame(_ a: Fingerprint?, _ b: Fingerprint?) -> Bool {
            if let a, let b { return a.matches(b, within: self.hasVagueExpiries ? Self.clockMargin : 0) }
            return (a ?? b)?.end ?? 0 <= now + Self.clockMargin
        }
        // `isSame` equates a key that is about to expire with a missing one. Accept that only once it has been copied.
        if isSame(source, cluster), copied != nil || (source == nil) == (cluster == nil) { return .equal }
        guard let copied else {
            if isOwn || cluster == nil || (source == nil ? self.prunes : self.overwrites) { return .outdated }
            return source == nil ? .onlyHere : .conflict
        }
        if isOwn || isSame(cluster, copied) { return .outdated }
        return isSame(source, copied) ? .changedHere : .conflict
    }
}
