import GyreBase
import GyreMessages
import NIOCore

/// Decides whether two clusters may be linked for the first time.
struct LinkConflicts {
    /// One of the two clusters.
    struct Party {
        let region: String
        let inventory: LinkInventory
    }

    private static let examplesMax = 3

    let local: Party
    let remote: Party

    /// The reason why the clusters must not be linked even with `--merge`; nil if there is none.
    var refusal: String? {
        if !Set(self.local.inventory.nodes).isDisjoint(with: self.remote.inventory.nodes) {
            return
                "one cluster runs on a copy of the other cluster's disks; "
                + "start the new region with empty data directories"
        }
        return Self.restoreRefusal(self.local, self.remote) ?? Self.restoreRefusal(self.remote, self.local)
            ?? self.userRefusal
    }

    /// Whether both clusters were restored from backups of one cluster. Their common keys then have the same history,
    /// and cannot be merged.
    var haveCommonSource: Bool {
        !Set(self.local.inventory.restoredFrom).isDisjoint(with: self.remote.inventory.restoredFrom)
    }

    /// Returns the reason to refuse the link, given the keys that exist in both clusters. Returns nil if nothing
    /// collides or `--merge` allows it.
    func objection(toCommonKeys keys: [ObjectName], isMerging: Bool) -> String? {
        if self.haveCommonSource, !keys.isEmpty {
            return
                "\(self.local.region) and \(self.remote.region) were both restored from backups of the same cluster, "
                + "so linking them would undo later writes. Start one of them with empty data directories, "
                + "and the link will copy all keys to it"
        }
        return isMerging ? nil : self.collisions(keys: keys)
    }

    private func collisions(keys: [ObjectName]) -> String? {
        let theirs = Dictionary(self.remote.inventory.buckets.map { ($0.name, $0) }) { first, _ in first }
        let buckets = self.local.inventory.buckets.filter { record in
            theirs[record.name].map { Self.conflict(record, $0) } ?? false
        }
        var parts: [String] = []
        if !keys.isEmpty {
            let examples = keys.prefix(Self.examplesMax).map {
                "\(Self.quoted($0.key)) in bucket \(Self.quoted($0.bucket))"
            }
            parts.append(
                "have keys in common, including recently deleted ones, such as \(examples.joined(separator: ", "))")
        }
        if !buckets.isEmpty {
            parts.append("have different properties for bucket \(Self.list(buckets.map(\.name.bytes)))")
        }
        guard !parts.isEmpty else { return nil }
        return "\(self.local.region) and \(self.remote.region) \(parts.joined(separator: ", and ")). "
            + "Linking would overwrite, merge or delete these in both regions. Use --merge if that is intended"
            + (keys.isEmpty ? "" : ". A deleted or expired key counts until its tombstone is garbage-collected")
    }

    /// Whether merging two records would override an operator's setting. A home that only one of them has does not,
    /// because an earlier link may have assigned it.
    private static func conflict(_ first: BucketRecord, _ second: BucketRecord) -> Bool {
        if let home = first.properties.home, let other = second.properties.home, home != other { return true }
        return !first.hasOnlyHome && !second.hasOnlyHome
            && first.withoutHome.properties != second.withoutHome.properties
    }

    /// Refuses to link a restored cluster with the source of its backup. A restore writes old values as new writes,
    /// which would compete with the writes made since the backup.
    private static func restoreRefusal(_ restored: Party, _ source: Party) -> String? {
        guard !Set(restored.inventory.restoredFrom).isDisjoint(with: source.inventory.nodes) else { return nil }
        return
            "\(restored.region) was restored from a backup of \(source.region), so linking them would undo some "
            + "writes and apply others twice. Start \(restored.region) with empty data directories, "
            + "and the link will copy all keys to it"
    }

    /// Refuses the link if both clusters have a user of the same name. Removed users count too, because the removal
    /// would cross the link and remove the other cluster's user.
    private var userRefusal: String? {
        let local = self.local.inventory
        let remote = self.remote.inventory
        let names = Set(local.users).intersection(remote.users + remote.removedUsers)
            .union(Set(remote.users).intersection(local.removedUsers))
        guard !names.isEmpty else { return nil }
        return "\(self.local.region) and \(self.remote.region) both have or had the user "
            + "\(Self.list(names.sorted().map(\.bytes))), so linking them would invalidate one of the secrets. "
            + "Remove these users in both regions, and add them again after linking"
    }

    private static func list(_ names: [ByteBuffer]) -> String {
        let rest = names.count - Self.examplesMax
        return names.prefix(Self.examplesMax).map(Self.quoted).joined(separator: ", ")
            + (rest > 0 ? " and \(rest) more" : "")
    }

    private static func quoted(_ name: ByteBuffer) -> String { "'\(name.excerpt)'" }
}
