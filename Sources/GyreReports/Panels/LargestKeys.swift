package import GyreAdmin
import GyreBase
import GyreCausality
package import GyreClient
import GyreMembership
import NIOCore

/// The largest keys in the whole cluster.
package struct LargestKeys: Sendable {
    package typealias Key = LargestKeysQuestion.Key

    /// The maximum number of keys that can be requested.
    package static let countMax = LargestKeysQuestion.countMax
    /// Keys smaller than this are never listed.
    package static let bytesLeast = 1 << 10

    /// The keys, largest first.
    package let keys: [Key]
    /// The reasons why keys may be missing, one sentence each.
    package let warnings: [String]

    /// Queries every member. The size of a key is the size of its largest replica.
    package static func gather(
        _ client: GyreClient, count: Int = 10, timeout: Duration
    ) async throws(GyreError) -> LargestKeys {
        let count = max(1, min(count, Self.countMax))
        var (found, warnings, hasSegments) = ([[[UInt8]]: Key](), [String](), false)
        for one in try await client.inquire(LargestKeysQuestion(count: count), timeout: timeout) {
            guard case .success(let answer) = one.result else {
                warnings += [one.silence].compactMap { $0 }
                continue
            }
            if !answer.isComplete {
                warnings.append("\(one.member.name) has not finished scanning and may have larger keys")
            }
            if answer.hasSegments { hasSegments = true }
            for key in answer.keys {
                var known = found[[key.bucket, key.key]] ?? key
                (known.bytes, known.isNearLimit) = (max(known.bytes, key.bytes), known.isNearLimit || key.isNearLimit)
                found[[key.bucket, key.key]] = known
            }
        }
        do throws(GyreError) {
            for (name, bytes) in hasSegments ? try await client.longLists(timeout: timeout) : [:] {
                let (bucket, key) = (Array(buffer: name.bucket), Array(buffer: name.key))
                found[[bucket, key]] = Key(
                    bucket: bucket, key: key, type: "list", bytes: UInt64(bytes),
                    isNearLimit: bytes >= Collection.listBytesMax / 100 * LargestKeysQuestion.nearLimitPercent)
            }
        } catch { warnings.append("lists larger than 32 MiB may be missing: \(error.message)") }
        let keys = found.values.sorted {
            $0.bytes != $1.bytes
                ? $0.bytes > $1.bytes : ($0.bucket + $0.key).lexicographicallyPrecedes($1.bucket + $1.key)
        }
        return LargestKeys(keys: Array(keys.prefix(count)), warnings: warnings)
    }

    package var json: JSONText {
        let keys = self.keys.map { key in
            JSONText.object([
                JSONText.field("bucket", bytes: key.bucket), JSONText.field("key", bytes: key.key),
                ("type", .text(key.type)), ("bytes", .unsigned(key.bytes)), ("near_limit", .bool(key.isNearLimit)),
            ])
        }
        return .object([("keys", .list(keys)), ("warnings", .list(self.warnings.map(JSONText.text)))])
    }
}
