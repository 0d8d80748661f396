public import GyreBase

/// The 32 leaves under one inner node.
public struct LeafGroup: Hashable, Sendable {
    /// The index of the inner node, from 0 to 31.
    public let inner: Int
    /// The leaf hashes. `ExchangeMachine` rejects a group that does not have exactly 32.
    public let leaves: [UInt64]

    public init(inner: Int, leaves: [UInt64]) {
        self.inner = inner
        self.leaves = leaves
    }
}

/// The peer's response to a root hash.
public enum RootAnswer: Hashable, Sendable {
    /// The peer has the same root, so the replicas agree.
    case same
    /// The peer has a different root. These are its 32 inner hashes.
    case inners([UInt64])
    /// The peer's tree is not built yet.
    case notReady
}

/// The responder's side of an exchange. `MerkleForest` answers requests for hashes, and the store lists the keys.
extension MerkleForest {
    /// Compares a peer's `root` of `partition` with the local one.
    public func answer(root: UInt64, of partition: Int) -> RootAnswer {
        guard let tree = self.tree(of: partition) else { return .notReady }
        return tree.root == root ? .same : .inners(tree.inners)
    }

    /// The leaves under the inner nodes selected by `mask` (bit 0 is node 0), in ascending order. Nil unless the tree
    /// is ready.
    public func leaves(of partition: Int, mask: UInt32) -> [LeafGroup]? {
        guard let tree = self.tree(of: partition) else { return nil }
        return mask.inners.map { LeafGroup(inner: $0, leaves: tree.leaves(under: $0)) }
    }
}

extension UInt32 {
    /// The indexes of the bits that are set, ascending.
    var inners: [Int] { (0..<MerkleShape.fanOut).filter { self & (1 << UInt32($0)) != 0 } }
}

/// The name and digest of one object in a listing.
public struct KeyEntry: Hashable, Sendable {
    public let name: ObjectName
    /// The digest of its record.
    public let digest: UInt64

    public init(name: ObjectName, digest: UInt64) {
        self.name = name
        self.digest = digest
    }
}

/// A request for one page of objects in storage order, with tokens in `tokens` and names after `after`.
public struct Listing: Hashable, Sendable {
    /// The range of tokens to list.
    public let tokens: ClosedRange<Token>
    /// The last name of the previous page, or nil for the first page.
    public let after: ObjectName?

    public init(tokens: ClosedRange<Token>, after: ObjectName?) {
        self.tokens = tokens
        self.after = after
    }
}

/// One page of a listing.
public struct KeyPage: Hashable, Sendable {
    /// At most `pageMax` entries, in storage order and without duplicates.
    public let entries: [KeyEntry]
    /// Whether this is the last page. Every other page has at least one entry.
    public let complete: Bool

    public init(entries: [KeyEntry], complete: Bool) {
        self.entries = entries
        self.complete = complete
    }

    /// Validates this page as a response to `listing`. Returns nil if it is valid.
    func fault(for listing: Listing, entriesMax: Int) -> PageFault? {
        guard self.entries.count <= entriesMax else {
            return .tooManyEntries(count: self.entries.count, countMax: entriesMax)
        }
        if self.entries.isEmpty, !self.complete { return .noProgress }
        var previous = listing.after
        for entry in self.entries {
            guard listing.tokens.contains(entry.name.token) else { return .outOfRange }
            if let previous, !(previous < entry.name) { return .unsorted }
            previous = entry.name
        }
        return nil
    }
}

/// Why a page is invalid.
public enum PageFault: Error, Equatable, Sendable {
    /// The page has more entries than allowed.
    case tooManyEntries(count: Int, countMax: Int)
    /// A name does not sort after the previous name, which may be on the previous page.
    case unsorted
    /// A name outside the tokens that were asked for.
    case outOfRange
    /// The page is empty, but is not the last one.
    case noProgress
}

/// Why an exchange ended early. The objects that it has already repaired stay repaired.
public enum ExchangeFailure: Error, Equatable, Sendable {
    /// One side's tree is not built.
    case notReady
    /// The peer or the local store did not respond.
    case noAnswer
    /// A response arrived that was not requested.
    case outOfPlace
    /// A response has the wrong number of hashes or leaf groups.
    case wrongCount(count: Int, wanted: Int)
    /// The peer sent the leaves of an inner node that was not requested.
    case wrongInner(Int, wanted: Int)
    /// The peer sent an invalid page.
    case peerPage(PageFault)
    /// The local store returned an invalid page.
    case ownPage(PageFault)
    /// The page limit was reached. The next exchange handles the rest.
    case tooManyPages(pagesMax: Int)
}

/// The result of a completed exchange.
public struct ExchangeSummary: Equatable, Sendable {
    /// True if the trees agreed and no key was listed.
    public var inSync = false
    /// Objects that were missing on one side or had different digests.
    public var keysDiffering = 0
    /// Leaves whose hashes differed.
    public var leavesDiffering = 0
    /// The differing leaves in which no object differed, in ascending order (at most 1,024). Either a write raced with
    /// the comparison, or one of the trees is wrong. In both cases it is correct to rebuild these leaves on both sides.
    public var leavesSuspect: [Int] = []

    public init() {}
}
