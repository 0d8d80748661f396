import GyreMessages
import GyreRing
import NIOCore

/// Keeps the Redis databases strict through the upgrade from the previous release.
///
/// There, they are strict in a cluster of at most N nodes, even with `strict-redis off` or `sloppy=on`. Such settings
/// are replaced before the current format is adopted, because they take effect from then on.
extension Node {
    /// Whether the previous release's rule makes the Redis databases strict, whatever their settings.
    var isStrictUntilAdoption: Bool {
        guard !self.hasAdoptedCurrent else { return false }
        let quorums = self.quorums
        return self.ring.members.count <= quorums.read.replicas
            && (self.otherRing?.members.count ?? 0) <= quorums.other.replicas
    }

    /// Whether adopting the current format, or a crash after that, could weaken a database.
    var mustKeepStrictness: Bool {
        mutating get {
            guard self.isStrictUntilAdoption, self.storesStrictness else { return false }
            return !self.strictness.record(.redisSetting).isOn || self.strictness.keepsInFlight > 0
                || !Self.sloppyDatabases(in: self.buckets.table).isEmpty
        }
    }

    /// Replaces the settings that would weaken a database after the adoption.
    mutating func keepStrictThroughUpgrade() {
        guard self.isStrictUntilAdoption, self.storesStrictness else { return }
        let setting = self.strictness.record(.redisSetting)
        if !setting.isOn {
            self.publishStrictness([setting.turned(on: true)])
            if setting.counter > 0 { self.event(.keptStrict(nil)) }
        }
        for name in Self.sloppyDatabases(in: self.buckets.staged)
        where self.refusal(of: [.sloppy(nil)], to: name) == nil {
            self.changeBucket(name, [.sloppy(nil)], .nobody)
            self.event(.keptStrict(name))
        }
    }

    /// The reason to refuse a request for available mode in a Redis database; nil if there is none.
    var objectionToAvailableMode: String? {
        guard self.isStrictUntilAdoption else { return nil }
        return "the Redis databases of a cluster with at most N nodes are strict until its upgrade is complete; "
            + "upgrade and start all nodes, and turn hold-format off"
    }

    private static func sloppyDatabases(in table: BucketTable) -> [BucketName] {
        BucketName.redisDatabases.filter { table.properties(of: $0.bytes)?.sloppy == true }
    }
}
