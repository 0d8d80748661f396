package import GyreBase
package import GyreCausality
import NIOCore

/// One state of a user, as a change has left it. Pure value.
package struct UserVersion: Hashable, Sendable {
    /// The changes it has heard of that took something away from the user: the latest dot of each node that took one.
    package let taken: VersionVector
    /// One more than that of the states its writer knew.
    package let counter: UInt64
    /// The change itself, in a name that no other change ever has.
    package let dot: Dot
    /// What the user may do.
    package let rights: UserRights

    /// Joins the parts.
    package init(taken: VersionVector, counter: UInt64, dot: Dot, rights: UserRights) {
        self.taken = taken
        self.counter = counter
        self.dot = dot
        self.rights = rights
    }

    /// Whether `other` takes its place: it has heard of more that was taken away, or of the same, and is later.
    func isReplaced(by other: UserVersion) -> Bool {
        guard other.taken.descends(from: self.taken) else { return false }
        return other.taken != self.taken || self.precedes(other)
    }

    /// An order of all versions. The bytes decide only where a disk forgot what it had synced, and a dot has two contents.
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

/// All that is known of one user. Pure value.
///
/// What was taken away must stay away whatever was given elsewhere at the same time (docs/internals/access.md). So a state that has heard of
/// more takings replaces one that has heard of fewer, and of two that have heard of the same the later one is kept. Where each of two has
/// heard of a taking that the other has not, both are kept, and the user may do what both allow, until the next change makes one of them.
package struct UserRecord: Hashable, Sendable {
    /// Who.
    package let name: UserName
    /// The latest states, none of which replaces another, in their order; one as a rule, never none.
    package let versions: [UserVersion]

    /// The most states. So many take as many nodes that do not hear of each other, each of which takes something away from the same user. Then
    /// some may be missing, and the user may do nothing until the next change.
    package static let versionsMax = 16
    /// The most users in a table and in a message; merges may pass the limit of what can be added, never this.
    package static let countMax = 4_096

    /// A user in one state.
    package init(name: UserName, version: UserVersion) {
        self.name = name
        self.versions = [version]
    }

    /// A user in several states, as they come; nil when there are too many, or one replaces another, or they are out of order.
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

    /// What the user may do.
    package var rights: UserRights {
        guard let first = self.versions.first, self.versions.count < Self.versionsMax else { return .removed }
        return self.versions.dropFirst().reduce(first.rights) { $0.common(with: $1.rights) }
    }

    /// Whether the user is let in.
    package var isEnabled: Bool { self.rights.isEnabled }
    /// What its secrets are recognised by, the newest last.
    package var secrets: [StoredSecret] { self.rights.secrets }
    /// What it may do, sorted by scope.
    package var grants: [Grant] { self.rights.grants }

    /// The oldest format that has all its states.
    package var format: FormatVersion { self.versions.allSatisfy(\.rights.rules.isEmpty) ? .access : .rules }

    /// What both records say together. Commutative, associative and idempotent.
    package func merged(with other: UserRecord) -> UserRecord {
        if self.versions == other.versions { return self }
        let all = self.versions + other.versions.filter { !self.versions.contains($0) }
        return UserRecord(name: self.name, latest: Array(Self.latest(of: all).suffix(Self.versionsMax)))
    }

    /// The record after a change of all that it says; nil when more nodes have taken something away than can be kept in mind.
    package func changed(to rights: UserRights, as dot: Dot, takesAway: Bool) -> UserRecord? {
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
    /// The first state of a new user.
    package static func new(_ name: UserName, _ rights: UserRights, as dot: Dot) -> UserRecord {
        UserRecord(name: name, version: UserVersion(taken: VersionVector(), counter: 1, dot: dot, rights: rights))
    }
}
