import GyreBase
import GyreMessages
import NIOCore

/// Gives strict buckets a home region, so that a link does not end strict mode (docs/internals/regions.md).
extension Node {
    /// Whether the operator has linked the regions with `--home none`.
    private var isActiveActive: Bool { self.isLinked && self.strictness.record(.activeActive).isOn }

    /// Whether a bucket that becomes strict gets the local region as its home.
    var assignsHomes: Bool { self.isLinked && !self.isActiveActive }

    /// Whether a bucket with these properties is strict under the current value of `strict-redis`.
    mutating func isConfiguredStrict(_ name: BucketName, with properties: BucketProperties?) -> Bool {
        self.isConfiguredStrict(name.bytes, with: properties, isRedisStrict: self.strictness.isRedisStrict)
    }

    /// The strict buckets, sorted by name.
    var strictBuckets: [BucketName] {
        mutating get {
            self.lastWriteWinsBuckets.filter {
                self.isConfiguredStrict($0, with: self.buckets.staged[$0]?.properties)
            }
        }
    }

    mutating func linkStrictness(_ survey: ClusterSurvey) -> LinkStrictness {
        LinkStrictness(
            strictBuckets: self.strictBuckets, hasKeys: !survey.isEmpty, isLinked: self.isLinked,
            isActiveActive: self.isActiveActive)
    }

    /// Chooses the homes for a first link to the cluster that `remote` describes. Returns nil if the operator must
    /// choose.
    mutating func chooseHomes(for change: RegionChange, _ survey: ClusterSurvey, remote: LinkInventory) -> LinkHomes? {
        let local = self.linkStrictness(survey)
        let choice = change.home ?? self.defaultHome(local, remote.strictness, remoteName: change.region)
        if choice == .activeActive { return LinkHomes(records: [], isActiveActive: true) }
        let remoteRecords = Dictionary(remote.buckets.map { ($0.name, $0) }) { first, _ in first }
        var names = Set(local.strictBuckets + (remote.strictness?.strictBuckets ?? BucketName.redisDatabases))
        // With `--merge`, the combined properties can make a bucket strict that is strict in neither cluster.
        for record in remote.buckets {
            let merged = self.buckets.staged[record.name]?.merged(with: record) ?? record
            if self.isConfiguredStrict(record.name, with: merged.properties) { names.insert(record.name) }
        }
        let homeless = names.sorted().filter {
            self.buckets.staged[$0]?.properties.home == nil && remoteRecords[$0]?.properties.home == nil
        }
        guard case .region(let region) = choice else {
            return homeless.isEmpty ? LinkHomes(records: [], isActiveActive: false) : nil
        }
        let records = homeless.map { self.record(of: $0, withHome: region, outranking: remoteRecords[$0]) }
        return LinkHomes(records: records, isActiveActive: false)
    }

    /// The choice without `--home`; nil if either cluster could be the one that writes.
    private func defaultHome(_ local: LinkStrictness, _ remote: LinkStrictness?, remoteName: String) -> HomeChoice? {
        if local.isActiveActive || remote?.isActiveActive == true { return .activeActive }
        guard let remote, !local.isLinked, !remote.isLinked, !(local.hasKeys && remote.hasKeys) else { return nil }
        return .region(remote.hasKeys ? remoteName : self.regions.name)
    }

    /// A record that sets only the home of a bucket, with a version above the local one and that of `other`.
    private func record(of name: BucketName, withHome region: String, outranking other: BucketRecord?) -> BucketRecord {
        let known = self.buckets.staged[name] ?? self.record(of: name)
        var properties = known.properties
        properties.home = BucketHome(region)
        let counter = min(max(known.version.counter, other?.version.counter ?? 0), .max - 1) + 1
        return known.changed(to: properties, version: BucketVersion(counter: counter, node: self.me))
    }

    /// Stores the homes of a first link. This must precede the link, both on disk and in the messages to members.
    mutating func storeHomes(_ homes: LinkHomes) {
        self.publishHomes(homes.records)
        let record = self.strictness.record(.activeActive)
        guard record.isOn != homes.isActiveActive, self.hasAdoptedCurrent, self.storesStrictness else { return }
        self.publishStrictness([record.turned(on: homes.isActiveActive)])
    }

    /// Makes the local region the home of the Redis databases that are about to become strict through `strict-redis`.
    mutating func assignHomesForStrictRedis() {
        guard self.assignsHomes else { return }
        let names = BucketName.redisDatabases.sorted().filter { name in
            let properties = self.buckets.staged[name]?.properties
            return properties?.home == nil && !self.isConfiguredStrict(name, with: properties)
                && self.isConfiguredStrict(name.bytes, with: properties, isRedisStrict: true)
        }
        self.publishHomes(names.map { self.record(of: $0, withHome: self.regions.name, outranking: nil) })
    }

    private mutating func publishHomes(_ records: [BucketRecord]) {
        guard !records.isEmpty else { return }
        let message = BucketMessage.records(records, wantsRest: false)
        self.onBuckets(from: self.me, message)
        self.tellMembers(.buckets(message))
    }
}
