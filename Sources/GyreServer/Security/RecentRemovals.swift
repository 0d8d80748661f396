import GyreBase
import GyreMessages
import GyreNode

/// The users and secrets that were removed a moment ago, other than by an `ACL` command on this node.
///
/// A cluster client sends `ACL SETUSER` and `ACL DELUSER` to every node, and expects each to find what it removes. The
/// nodes share their users, so all but the first find it here. A mistyped name or password is still reported.
struct RecentRemovals {
    /// What one user has lost.
    struct Removal {
        var secrets: [StoredSecret] = []
        var isUserRemoved = false
        fileprivate var expiry = Instant.start
    }

    /// How long a client may take to reach all nodes.
    private static let lifetime = TimeSpan.seconds(60)

    private var table = AccessTable()
    /// At most `AccessTable.usersMax` entries. The dictionary's order never affects behavior.
    private var removals: [UserName: Removal] = [:]

    /// Records what `table` lacks compared with the previous one.
    mutating func advance(to table: AccessTable, at now: Instant) {
        let before = self.table
        guard table.hash != before.hash else { return }
        self.table = table
        self.removals = self.removals.filter { $0.value.expiry > now }
        for name in table.changedUsers(since: before) {
            guard self.removals[name] != nil || self.removals.count < AccessTable.usersMax else { continue }
            let rights = table.rights(of: name)
            var removal = self.removals[name] ?? Removal()
            let lost = (removal.secrets + (before.rights(of: name)?.secrets ?? [])).filter {
                rights?.secrets.contains($0) == false
            }
            removal.secrets = lost.suffix(UserRights.secretsMax)
            removal.isUserRemoved = rights == nil
            removal.expiry = now.advanced(by: Self.lifetime)
            self.removals[name] = removal.isUserRemoved || !lost.isEmpty ? removal : nil
        }
    }

    func removal(of name: UserName, at now: Instant) -> Removal {
        guard let removal = self.removals[name], removal.expiry > now else { return Removal() }
        return removal
    }

    /// Drops the entry of a user, because this node has now run the command itself.
    mutating func forget(_ name: UserName) { self.removals[name] = nil }
}
