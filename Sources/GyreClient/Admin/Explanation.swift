import GyreAdmin
package import GyreBase
package import GyreCausality
import GyreMembership
import GyreMessages
import NIOCore

/// The position of a key on the ring, and the state of the key on each node that is involved with it.
public struct Explanation: Hashable, Sendable {
    /// The key's position on the ring, as sixteen hexadecimal digits.
    public let token: String
    /// The partition that contains the token.
    public let partition: Int
    /// The leaf of the partition's Merkle tree that contains the key, from 0 to 1,023.
    public let leaf: Int
    /// The primaries in order of preference, followed by the nodes that only store hints for the key.
    public let nodes: [ExplainedNode]
    /// Names of the nodes that a read with the default R would ask, in order.
    public let readers: [String]

    /// Whether all primaries answered with the same readable record, and no node stores a hint for the key.
    public var isInSync: Bool {
        let primaries = self.nodes.filter { $0.role == .primary }
        return self.nodes.allSatisfy { $0.hintsWaiting == 0 }
            && primaries.allSatisfy { $0.isReachable && !$0.isCorrupt && $0.digest == primaries.first?.digest }
    }
}

/// The state of a key on one node.
public struct ExplainedNode: Hashable, Sendable {
    /// The role of a node for a key. The raw values are stable.
    public enum Role: String, Hashable, Sendable {
        /// The node owns the key's partition.
        case primary
        /// The node only stores hints for the key.
        case keeper
    }

    /// The node's name, or its ID if the name is unknown.
    public let name: String
    /// The node's ID, as sixteen hexadecimal digits.
    public let node: String
    /// The node's role for the key.
    public let role: Role
    /// Whether the node answered. If it did not, the following properties are empty, except for `hintsWaiting`.
    public let isReachable: Bool
    /// The digest of the node's record; nil if it has no readable record.
    public let digest: UInt64?
    /// The causal context of the node's record; nil if it has no readable record.
    public let context: CausalContext?
    /// The siblings that the node stores, without their values. A record with a context but no siblings is a tombstone.
    public let siblings: [Sibling]
    /// The size of the node's record in bytes.
    public let bytes: UInt64
    /// The number of nodes that store a hint for this node and key.
    public let hintsWaiting: Int
    /// Whether the node's record is unreadable.
    public let isCorrupt: Bool
    /// The sum of the key's leaf in the node's Merkle tree; nil until the tree is built.
    public let leafSum: UInt64?
    /// Whether the node is a primary that answered and lacks a write that another node has.
    public let isBehind: Bool
    /// Whether all values in the node's record have expired, so that reads do not find them.
    public let isExpired: Bool
    /// The version vector of `context`, for display.
    package let vector: VersionVector?
    /// The highest ballot of each cluster in the node's record; empty unless the key was written in a strict bucket.
    package let ballots: [Ballots.Entry]
}

extension Explanation {
    /// Converts a node's report to the public representation.
    ///
    /// - Throws: `unavailable` if a record in the report cannot be decoded.
    init(_ report: ExplainReport, of name: ObjectName, members: [MemberRecord], at now: WallTime) throws(GyreError) {
        var heads: [Siblings?] = []
        var all = Siblings()
        for entry in report.entries {
            let known = try Self.siblings(entry.inspection)
            if let known { _ = all.merge(known) }
            heads.append(known)
        }
        let targets = report.entries.flatMap { $0.inspection?.hintsFor ?? [] }
        self.token = report.token.description
        self.partition = Int(report.partition)
        self.leaf = Int(report.leaf)
        self.nodes = zip(report.entries, heads).map { entry, known in
            let inspection = entry.inspection
            let isPrimary = entry.place != nil
            let values = known?.versions.filter { !$0.metadata.isEnding } ?? []
            return ExplainedNode(
                name: nodeName(entry.node, among: members), node: entry.node.description,
                role: isPrimary ? .primary : .keeper, isReachable: inspection != nil,
                digest: known == nil ? nil : inspection?.digest,
                context: known.map { CausalContext($0.context, of: name) },
                siblings: known.map { $0.versions.map { Sibling($0, decoder: nil) } } ?? [],
                bytes: inspection?.bytes ?? 0,
                hintsWaiting: targets.count { $0 == entry.node }, isCorrupt: inspection?.isCorrupt ?? false,
                leafSum: inspection?.leaf, isBehind: isPrimary && inspection != nil && (known ?? Siblings()) != all,
                isExpired: !values.isEmpty && values.allSatisfy { $0.isExpired(at: now) }, vector: known?.context,
                ballots: known?.ballots.entries ?? []
            )
        }
        self.readers = report.readers.map { nodeName($0, among: members) }
    }

    /// Decodes the record of an inspection, which has no values. Returns nil if the node has no readable record.
    private static func siblings(_ inspection: Inspection?) throws(GyreError) -> Siblings? {
        guard let heads = inspection?.heads, heads.readableBytes > 0 else { return nil }
        guard let siblings = try? Siblings(encoded: heads) else {
            throw GyreClient.unexpectedResponse
        }
        return siblings
    }
}

extension GyreClient {
    /// Queries the state of a key on every node that is involved with it.
    ///
    /// - Parameters:
    ///   - bucket: the bucket of the key.
    ///   - key: the key to explain.
    ///   - timeout: the time limit; nil for the client's default. Nodes that take longer are shown as not reachable.
    public func explain(bucket: String, key: String, timeout: Duration? = nil) async throws(GyreError) -> Explanation {
        try await self.explain(try Self.name(bucket, key), timeout: timeout)
    }

    /// Like the public `explain`, but accepts binary names.
    package func explain(_ name: ObjectName, timeout: Duration? = nil) async throws(GyreError) -> Explanation {
        let deadline = NIODeadline.now() + self.amount(timeout)
        let report = try await self.ask(ExplainQuestion(name), within: CallTime(deadline: deadline), routedBy: name)
        let nodes = report.entries.map(\.node) + report.readers
        // It is safe to drop the error, because node IDs can be shown in place of names.
        let members = (try? await self.members(with: nodes, until: deadline)) ?? []
        var now = WallTime(milliseconds: 0)
        for heads in report.entries.compactMap(\.inspection?.heads) {
            // It is safe to drop the error, because the replicas' states are useful without the mark for expiry.
            now = max(now, (try? await self.expiryTime(for: .found(record: heads), timeout: timeout)) ?? now)
        }
        return try Explanation(report, of: name, members: members, at: now)
    }
}
