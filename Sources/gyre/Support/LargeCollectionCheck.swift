import ArgumentParser
import GyreCausality
import GyreClient
import GyreReports

/// Refuses changes after which a large collection could no longer be written.
extension GyreClient {
    /// Fails if a bucket that has a large collection would not be strict. `bucket` limits the check to one bucket.
    func requireStrictLargeCollections(
        in bucket: String? = nil, after changes: [BucketProperty] = [], isRedisStrict: Bool? = nil, timeout: Duration
    ) async throws {
        let large = try await LargeCollections.gather(self, timeout: timeout)
        for (name, key) in large.examples.sorted(by: { $0.key < $1.key }) where bucket ?? name == name {
            let current = try await self.bucket(name)
            let isOn = StrictnessSummary(try await self.gatherStatus(timeout: timeout)).isOn
            guard large.isStrict(current, after: [], isRedisStrict: isOn),
                !large.isStrict(current, after: changes, isRedisStrict: isRedisStrict ?? isOn)
            else { continue }
            throw Self.refusal("bucket \(name) must remain strict", key: key, in: name)
        }
    }

    /// Fails if the cluster has a large collection.
    func requireNoLargeCollectionsForLinking(timeout: Duration) async throws {
        let large = try await LargeCollections.gather(self, timeout: timeout)
        guard let (name, key) = large.examples.min(by: { $0.key < $1.key }) else { return }
        throw Self.refusal("cannot link a region", key: key, in: name)
    }

    private static func refusal(_ subject: String, key: String, in bucket: String) -> CommandFailure {
        let limit = Collection.bytesMax >> 20
        return CommandFailure(
            .usage,
            "\(subject), because the collection \(key.debugDescription) in \(bucket) has exceeded \(limit) MiB; delete "
                + "it or shrink it below \(limit - limit / 4) MiB first, and find others with 'gyre top'")
    }
}
