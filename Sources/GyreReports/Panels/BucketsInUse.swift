package import GyreClient
import NIOCore

extension GyreClient {
    /// Returns the same as `allBuckets`, but from the key counts of the nodes. It scans the keys only if these counts
    /// may omit a bucket.
    package func allBucketsByCounts(
        timeout: Duration
    ) async throws(GyreError) -> [(bucket: Bucket, hasKeys: Bool)] {
        // The error can be ignored, because the scan either does without the counts or reports the same cause.
        guard let summary = try? await UsageSummary.gather(self, timeout: timeout), summary.namesAllBuckets else {
            return try await self.allBuckets()
        }
        var used: Set<ByteBuffer> = []
        for bucket in summary.buckets {
            if summary.isExact && bucket.keys > 0 {
                used.insert(ByteBuffer(bytes: bucket.name))
                continue
            }
            // The counts may come from an outdated replica, so a listing decides. It takes only names that are text.
            guard let name = String(validating: bucket.name, as: UTF8.self) else { return try await self.allBuckets() }
            if try await self.hasKeys(in: name) { used.insert(ByteBuffer(bytes: bucket.name)) }
        }
        return try await self.buckets(including: used)
    }

    private func hasKeys(in bucket: String) async throws(GyreError) -> Bool {
        var cursor: String?
        repeat {
            let page = try await self.keys(bucket: bucket, cursor: cursor, limit: 1)
            if !page.names.isEmpty { return true }
            cursor = page.cursor
        } while cursor != nil
        return false
    }
}
