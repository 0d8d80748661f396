import GyreBase
package import GyreClient
import GyreInquiries
import GyreMembership
import GyreMessages
import NIOCore

/// The collections that can be changed only while their bucket is strict and no region is linked
/// (docs/internals/large-collections.md). Pure value.
package struct LargeCollections: Sendable {
    /// By bucket, the name of one of its large collections.
    package let examples: [String: String]
    /// How many members the cluster has.
    package let memberCount: Int

    /// Creates a summary.
    package init(examples: [String: String], memberCount: Int) {
        self.examples = examples
        self.memberCount = memberCount
    }

    /// Asks every member. A member that does not respond is ignored, because other members have copies of its keys.
    package static func gather(_ client: GyreClient, timeout: Duration) async throws(GyreError) -> LargeCollections {
        let question = LargestKeysQuestion(count: LargestKeysQuestion.countMax, onlyLargeCollections: true)
        var answers: [MemberAnswer<LargestKeysQuestion.Answer>] = []
        do throws(GyreError) { answers = try await client.inquire(question, timeout: timeout) } catch {
            // The administrator of one bucket may not ask. The nodes still refuse every write that would be unsafe.
            guard error.isDenied else { throw error }
        }
        var examples: [String: String] = [:]
        for one in answers {
            guard case .success(let answer) = one.result else { continue }
            for key in answer.keys where key.isLargeCollection == true {
                examples[String(decoding: key.bucket, as: UTF8.self)] = String(decoding: key.key, as: UTF8.self)
            }
        }
        return LargeCollections(examples: examples, memberCount: answers.count)
    }

    /// Whether a bucket is strict with these properties, if Redis databases default to `sloppy=off` or not.
    package func isStrict(_ bucket: Bucket, after changes: [BucketProperty], isRedisStrict: Bool) -> Bool {
        let isDatabase = BucketName.isRedisDatabase(ByteBuffer(string: bucket.name))
        let isSloppyByDefault = !(isDatabase && isRedisStrict)
        var isSloppy = bucket.ownProperties.contains("sloppy") ? bucket.isSloppy : isSloppyByDefault
        var hasMajorities = true
        var showsOne = bucket.conflicts == .lww
        for change in changes {
            switch change {
            case .sloppy(let value): isSloppy = value ?? isSloppyByDefault
            case .conflicts(let rule): showsOne = rule.map { $0 == .lww } ?? isDatabase
            case .reads(let count), .writes(let count):
                if count == .one, bucket.replicas > 1 { hasMajorities = false }
                if case .count(let number) = count, 2 * Int(number) <= bucket.replicas { hasMajorities = false }
            default: break
            }
        }
        return showsOne && hasMajorities && (!isSloppy || isDatabase && self.memberCount <= bucket.replicas)
    }
}

extension GyreClient {
    /// Those among `buckets` whose collections may become large. A bucket that cannot be inspected is left out, so
    /// that the lower limit applies to it.
    package func allowingLargeCollections(_ buckets: [String], timeout: Duration) async -> Set<String> {
        guard let status = try? await self.gatherStatus(),
            status.members.allSatisfy({ $0.state == .removed || $0.format >= .largeValues })
        else { return [] }
        if !status.members(with: RegionsQuestion.counter).isEmpty {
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
