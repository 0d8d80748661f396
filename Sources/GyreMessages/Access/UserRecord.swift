import GyreBase
public import GyreCausality
import NIOCore

/// The state of a user after one change.
public struct UserVersion: Hashable, Sendable {
    /// The revocations that this version reflects: the dot of the latest revocation that each node has accepted.
    public let taken: VersionVector
    /// One more than the highest counter of the versions that this one replaces.
    public let counter: UInt64
    /// The unique identifier of the change.
    public let dot: Dot
    /// What the user may do.
    public let rights: UserRights

    public init(taken: VersionVector, counter: UInt64, dot: Dot, rights: UserRights) {
        self.taken = taken
        self.counter = counter
        self.dot = dot
        self.rights = rights
    }

    /// Whether `other` replaces this version, because it reflects more revocations, or reflects the same ones and is
    /// later.
    func isReplaced(by other: UserVersion) -> Bool {
        guard other.taken.descends(from: self.taken) else { return false }
        return other.taken != self.taken || self.precedes(other)
    }

    /// A total order of versions. Two different versions have the same dot only if a disk has lost synced data. Their
    /// encoded bytes then decide the order.
    func precedes(_ other: UserVersion) -> Bool {
        if self.counter != other.counter { return self.counter < other.counter }
        if self.dot != other.dot { return self.dot < other.dot }
        if self == other { return false }
        var mine = ByteWriter()
        var theirs = ByteWriter()
        self.encode(into: &mine)
        other.encode(into: &theirs)
        return mine.finish().readableBytesView.lexicographicallyPrecedes(theirs.finish().readableBytesView)
    }
}

/// The replicated record of one user.
///
/// A revocation must win over any concurrent grant (docs/internals/access.md). A version that reflects more revocations
/// therefore replaces one that reflects fewer. If two versions reflect the same revocations, the later one wins. If
/// each reflects a revocation that the other lacks, both are kept. The user may then do only what both allow, until the
/// next change replaces them with one version.
public struct UserRecord: Hashable, Sendable {
    public let name: UserName
    /// The current versions, sorted. None of them replaces another. There is always at least one, and usually only one.
    public let versions: [UserVersion]

    /// The maximum number of versions. It is reached only if this many nodes concurrently revoke rights of the same
    /// user. Versions may then have been dropped, so the user has no rights until the next change.
    public static let versionsMax = 16
    /// The hard limit on users in a table or a message. Requests to add a user are refused at a lower limit, but
    /// merging the tables of two nodes can exceed that lower limit.
    public static let countMax = 4_096

    public init(name: UserName, version: UserVersion) {
        self.name = name
        self.versions = [version]
    }

    /// Creates a record from decoded versions. Returns nil if there are too many, they are not sorted, or one replaces
    /// another.
    init?(name: UserName, versions: [UserVersion]) {
        guard (1...Self.versionsMax).contains(versions.count), Set(versions).count == versions.count,
            Self.latest(of: versions) == versions
        else { return nil }
        self.name = name
        self.versions = versions
    }

    private init(name: UserName, latest versions: [UserVersion]) {
        self.name = name
        self.versions = versions
    }

    /// The user's effective rights, which are the intersection of the rights of all versions.
    public var rights: UserRights {
        guard let first = self.versions.first, self.versions.count < Self.versionsMax else { return .removed }
        return self.versions.dropFirst().reduce(first.rights) { $0.common(with: $1.rights) }
    }

    /// Whether the user may log in.
    public var isEnabled: Bool { self.rights.isEnabled }
    /// The hashes of the user's secrets, newest last.
    public var secrets: [StoredSecret] { self.rights.secrets }
    /// The user's grants, sorted by scope.
    public var grants: [Grant] { self.rights.grants }

    /// Merges two records of the same user. The merge is commutative, associative and idempotent.
    public func merged(with other: UserRecord) -> UserRecord {
        if self.versions == other.versions { return self }
        let all = self.versions + other.versions.filter { !self.versions.contains($0) }
        return UserRecord(name: self.name, latest: Array(Self.latest(of: all).suffix(Self.versionsMax)))
    }

    /// Returns a record with one new version that replaces all current ones. Returns nil if the counter or the vector
    /// of revocations would overflow.
    public func changed(to rights: UserRights, as dot: Dot, takesAway: Bool) -> UserRecord? {
        var taken = VersionVector()
        for version in self.versions { taken.merge(version.taken) }
        if takesAway { taken.record(dot) }
        let counter = self.versions.map(\.counter).max() ?? 0
        guard taken.entries.count <= VersionVector.actorsMax, counter < .max else { return nil }
        return UserRecord(
            name: self.name, version: UserVersion(taken: taken, counter: counter + 1, dot: dot, rights: rights))
    }

    private static func latest(of versions: [UserVersion]) -> [UserVersion] {
        versions
            .filter { version in !versions.contains { version != $0 && version.isReplaced(by: $0) } }
            .sorted { $0.precedes($1) }
    }
}

extension UserRecord {
    /// Creates the record of a new user.
    public static func new(_ name: UserName, _ rights: UserRights, as dot: Dot) -> UserRecord {
        UserRecord(name: name, version: UserVersion(taken: VersionVector(), counter: 1, dot: dot, rights: rights))
    }
}
