import GyreAdmin
import GyreBase
package import GyreClient
import GyreMembership
import GyreMessages

extension GyreClient {
    /// Returns the subset of `buckets` that allows large collections. A bucket whose properties cannot be read is
    /// omitted, so that the ordinary size limit for collections applies to it.
    package func allowingLargeCollections(_ buckets: [String], timeout: Duration) async -> Set<String> {
        guard let status = try? await self.gatherStatus()
        else { return [] }
        if !status.members(where: \.process.hasRegion).isEmpty {
            guard let answers = try? await self.inquire(RegionsQuestion(), timeout: timeout),
                answers.allSatisfy({ (try? $0.result.get())?.links.isEmpty ?? true })
            else { return [] }
        }
        var allowed: Set<String> = []
        for name in buckets {
            if let bucket = try? await self.bucket(name, timeout: timeout), bucket.isStrict { allowed.insert(name) }
        }
        return allowed
    }
}
