import GyreAdmin
import GyreBase
package import GyreClient
import GyreMembership
import GyreMessages
import NIOCore

/// The cluster-wide key count and size of each bucket, as `gyre usage` and the status page show them.
package struct UsageSummary: Sendable {
    /// The usage of one bucket, or the sum of several.
    package struct Bucket: Sendable {
        /// The name of the bucket. Empty for a sum.
        package let name: [UInt8]
        /// The number of live keys, and the number of those that have a TTL.
        package private(set) var (keys, expiring) = (0, 0)
        /// The total size of the keys' names and stored records. `bytes` counts each key once, and `storedBytes` counts
        /// every replica on the responding nodes.
        package private(set) var (bytes, storedBytes) = (0, 0)

        fileprivate mutating func add(keys: Int = 0, expiring: Int = 0, bytes: Int = 0, storedBytes: Int = 0) {
            (self.keys, self.expiring) = (self.keys &+ keys, self.expiring &+ expiring)
            (self.bytes, self.storedBytes) = (self.bytes &+ bytes, self.storedBytes &+ storedBytes)
        }

        fileprivate init(name: [UInt8], sumOf parts: some Sequence<Bucket> = [Bucket]()) {
            self.name = name
            for part in parts {
                self.add(keys: part.keys, expiring: part.expiring, bytes: part.bytes, storedBytes: part.storedBytes)
            }
        }

        fileprivate var fields: [(String, JSONText)] {
            [
                ("keys", self.keys), ("expiring", self.expiring), ("bytes", self.bytes),
                ("stored_bytes", self.storedBytes),
            ]
            .map { ($0, .integer(Int64($1))) }
        }
    }

    /// The usage of one member.
    package struct Node: Sendable {
        package let name: String
        /// The size of the node's key names and records, or nil if it did not report it.
        package let storedBytes: Int?
        /// The size of the node's files, or nil if it did not report it.
        package let diskBytes: UInt64?
    }

    /// At most `UsageQuestion.bucketsMax` buckets, largest first.
    package let buckets: [Bucket]
    /// The sum of the buckets that are not in `buckets`, or nil if there are none.
    package let others: Bucket?
    /// The members, sorted by name.
    package let nodes: [Node]
    /// Whether the figures include every partition.
    package let isComplete: Bool
    /// Whether `keys`, `expiring` and `bytes` are exact: they cover all partitions, the responding owners of each
    /// partition agree, and no node has pooled buckets under `(others)`.
    package let isExact: Bool
    /// Whether `buckets` names every bucket of which any member stores a key.
    let namesAllBuckets: Bool
    /// The reasons why the figures may be incomplete or inexact, one sentence each.
    package let warnings: [String]

    /// All buckets together.
    package var total: Bucket { Bucket(name: [], sumOf: self.buckets + [self.others].compactMap { $0 }) }

    /// Asks every member for its totals. Then asks one owner of each partition for that partition's figures, so that
    /// each key is counted once.
    package static func gather(_ client: GyreClient, timeout: Duration) async throws(GyreError) -> UsageSummary {
        let all = try await client.inquire(UsageQuestion(), timeout: timeout)
        let status = try await client.gatherStatus()
        let partitionCount = Int(status.reports.first?.partitionCount ?? 0)
        var (chosen, differing) = ([Int: [Int]](), 0)
        let marks = all.map { $0.answer?.marks ?? [:] }
        for partition in 0..<partitionCount {
            let said = marks.indices.compactMap { place in marks[place][partition].map { (place: place, mark: $0) } }
            let votes = said.map { one in said.count { $0.mark == one.mark } }
            guard let most = votes.max(), let best = votes.firstIndex(of: most) else { continue }
            chosen[said[best].place, default: []].append(partition)
            if most < said.count { differing += 1 }
        }
        let parts = await withTaskGroup(of: MemberAnswer<UsageQuestion.Answer>.self) { group in
            for (place, partitions) in chosen {
                let (question, member) = (UsageQuestion(partitions: partitions), all[place].member)
                group.addTask { await client.inquire(question, of: member, timeout: timeout) }
            }
            return await group.reduce(into: []) { $0.append($1) }
        }
        let missing = partitionCount - parts.reduce(0) { $0 + ($1.answer?.marks.count ?? 0) }
        var doubts: [String] = []
        if missing > 0 {
            doubts.append(
                "the figures omit \(missing) of \(partitionCount) partitions, whose owners are down or still "
                    + "counting"
            )
        }
        if differing > 0 {
            doubts.append(
                "the figures are approximate: the replicas of \(differing) of \(partitionCount) partitions "
                    + "differ, which is normal while keys are being written or deleted"
            )
        }
        var notes = 0
        if parts.compactMap(\.answer).flatMap(\.buckets).contains(where: { $0.name == Self.notesBucket }) {
            do { notes = try await Self.countRestoreNotes(client, timeout: timeout) } catch {
                doubts.append(
                    "the keys of bucket \(RestoreNoteKeys.bucket) may include restore notes: \(error.message)")
            }
        }
        return UsageSummary(all, parts, status, doubts, restoreNotes: notes, isComplete: missing == 0)
    }

    private static let notesBucket = Array(RestoreNoteKeys.bucket.utf8)

    /// Counts the pages of restore notes. The nodes store them like keys, in a bucket that clients may use too.
    private static func countRestoreNotes(_ client: GyreClient, timeout: Duration) async throws(GyreError) -> Int {
        var count = 0
        var cursor: String?
        repeat {
            let page = try await client.keys(
                bucket: RestoreNoteKeys.bucket, prefix: ByteBuffer(string: RestoreNoteKeys.prefix), cursor: cursor,
                timeout: timeout)
            let names = page.names.compactMap { try? ObjectName(bucket: ByteBuffer(bytes: Self.notesBucket), key: $0) }
            count += names.count(where: RestoreNote.isPage)
            cursor = page.cursor
        } while cursor != nil
        return count
    }

    private init(
        _ all: [MemberAnswer<UsageQuestion.Answer>], _ parts: [MemberAnswer<UsageQuestion.Answer>],
        _ status: ClusterStatus, _ doubts: [String], restoreNotes: Int, isComplete: Bool
    ) {
        var sums: [[UInt8]: Bucket] = [:]
        for one in parts.compactMap(\.answer).flatMap(\.buckets) {
            sums[one.name, default: Bucket(name: one.name)].add(
                keys: one.keys, expiring: one.expiring, bytes: one.bytes)
        }
        for one in all.compactMap(\.answer).flatMap(\.buckets) {
            sums[one.name, default: Bucket(name: one.name)].add(storedBytes: one.bytes)
        }
        if let keys = sums[Self.notesBucket]?.keys { sums[Self.notesBucket]?.add(keys: -min(keys, restoreNotes)) }
        var doubts = doubts
        let shared = sums.removeValue(forKey: [])
        if shared != nil {
            doubts.append(
                "each node reports at most \(UsageQuestion.bucketsMax) buckets, so some keys of a listed "
                    + "bucket may be counted under (others)"
            )
        }
        let named = sums.values.sorted {
            $0.bytes != $1.bytes ? $0.bytes > $1.bytes : $0.name.lexicographicallyPrecedes($1.name)
        }
        let rest = Array(named.dropFirst(UsageQuestion.bucketsMax)) + [shared].compactMap { $0 }
        self.buckets = Array(named.prefix(UsageQuestion.bucketsMax))
        self.others = rest.isEmpty ? nil : Bucket(name: [], sumOf: rest)
        (self.isExact, self.isComplete) = (doubts.isEmpty, isComplete)
        let slots = status.reports.first?.members ?? []
        var warnings: [String] = []
        for one in all {
            let owned = Int(slots.first { $0.record.node == one.member.node }?.ownedSlots ?? 0)
            if let answer = one.answer, answer.marks.count < owned {
                warnings.append(
                    "\(one.member.name) has counted \(answer.marks.count) of its \(owned) partitions so far")
            }
            warnings += [one.silence].compactMap { $0 }
        }
        self.namesAllBuckets = isComplete && rest.isEmpty && warnings.isEmpty
        self.warnings = warnings + doubts
        self.nodes = all.map { one in
            Node(
                name: one.member.name, storedBytes: one.answer?.buckets.reduce(0) { $0 &+ $1.bytes },
                diskBytes: status.report(of: one.member.node)?.diskBytes)
        }
    }

    package var json: JSONText {
        let nodes = self.nodes.map { node in
            JSONText.object([
                ("name", .text(node.name)), ("stored_bytes", node.storedBytes.map { .integer(Int64($0)) } ?? .null),
                ("disk_bytes", node.diskBytes.map { .unsigned($0) } ?? .null),
            ])
        }
        let buckets = self.buckets.map { JSONText.object([JSONText.field("bucket", bytes: $0.name)] + $0.fields) }
        let rest: [(String, JSONText)] = [
            ("exact", .bool(self.isExact)), ("buckets", .list(buckets)),
            ("others", self.others.map { .object($0.fields) } ?? .null), ("nodes", .list(nodes)),
            ("warnings", .list(self.warnings.map(JSONText.text))),
        ]
        return .object(self.total.fields + rest)
    }
}

extension MemberAnswer {
    fileprivate var answer: Answer? { try? self.result.get() }

    /// A sentence that says why the member is omitted, or nil if it answered.
    var silence: String? { self.reason.map { "\(self.member.name) is not included: \($0)" } }
}
