public import GyreBase
public import NIOCore

/// The linked regions and each bucket's home region, from which `SealingRights` are derived.
public struct SealingTable: Sendable {
    /// One of the linked regions.
    public struct Region: Sendable {
        let name: String
        /// The low 16 bits of the key of each member that belongs to the region. Imported elements may have 0 there.
        let tag: UInt16
        /// The region's present and former nodes.
        let nodes: Set<NodeID>

        /// The tag is a hash of the name, so that list elements keep their region if the cluster is linked later.
        public init(name: String, nodes: Set<NodeID>) {
            self.name = name
            self.tag = max(1, UInt16(truncatingIfNeeded: StableHash.xxh3(name)))
            self.nodes = nodes
        }
    }

    /// Sorted by name.
    fileprivate let regions: [Region]
    fileprivate let localIndex: Int
    private let homes: [ByteBuffer: String]
    private let exclusive: Set<ByteBuffer>

    /// `homes` maps a bucket to the name of its home region. `exclusive` lists the buckets to which the other regions
    /// are known to have stopped writing.
    public init(local: Region, remotes: [Region], homes: [ByteBuffer: String], exclusive: Set<ByteBuffer>) {
        self.regions = (remotes + [local]).sorted { $0.name < $1.name }
        self.localIndex = remotes.count { $0.name < local.name }
        self.homes = homes
        self.exclusive = exclusive
    }

    /// The local region's rights to restructure the lists in `bucket`.
    public func rights(in bucket: ByteBuffer) -> SealingRights {
        SealingRights(table: self, home: self.homes[bucket], isExclusive: self.exclusive.contains(bucket))
    }
}

/// Decides which list members the local region may replace (docs/internals/collections.md#linked-regions).
///
/// Moving elements into a segment (*sealing*), splitting a segment and renumbering all replace members. If two regions
/// replaced the same member, the merge would keep both results. Each member therefore belongs to one region, which can
/// be determined from the member alone.
public struct SealingRights: Sendable {
    /// The number of members that are sampled to find the region that seals a list.
    private static let samples = 16

    fileprivate let table: SealingTable
    fileprivate let home: String?
    /// Whether the local region is the bucket's home, and has received every write that other regions made before they
    /// learned of the home.
    fileprivate let isExclusive: Bool

    /// The name of the local region.
    public var region: String { self.table.regions[self.table.localIndex].name }

    /// Whether there is another region. If not, nothing is restricted.
    public var isLinked: Bool { self.table.regions.count > 1 }

    /// Whether the local region is the home of the bucket.
    public var isHome: Bool { self.home == self.region }

    /// Whether the local region may replace any member. This is also true if another region is the bucket's home,
    /// because local writes then fail anyway.
    private var isUnrestricted: Bool { !self.isLinked || self.isExclusive || self.home != nil && !self.isHome }

    // MARK: - Members

    /// The index of the region to which a member belongs. A member without a tag belongs to the region that wrote it,
    /// or to the first region if its author ID is not the ID of a node.
    private func owner(of member: Collection.Member) -> Int {
        let tag = UInt16(truncatingIfNeeded: member.outline)
        if let tagged = self.table.regions.firstIndex(where: { $0.tag == tag }) { return tagged }
        guard let author = member.origin?.dot.node else { return self.table.localIndex }
        return self.table.regions.firstIndex { $0.nodes.contains(author) } ?? 0
    }

    private func owns(_ member: Collection.Member) -> Bool { self.owner(of: member) == self.table.localIndex }

    /// Whether a member may be split or given a new position.
    func mayReplace(_ member: Collection.Member) -> Bool { self.isUnrestricted || self.owns(member) }

    // MARK: - Lists

    /// The index of the region that moves a list's elements into segments, in a bucket without a home region.
    ///
    /// The first region that owns a quarter of the sampled members is chosen. A majority rule would not converge: each
    /// region sees its own pushes first, so two equally busy regions would each keep choosing themselves. It is safe
    /// for the regions to disagree about the result.
    private func sealer(of list: Collection, rule: SealingRule) -> Int {
        guard self.isLinked, !list.isEmpty, list.isLong || list.bytes >= rule.claimedBytes else {
            return self.table.localIndex
        }
        let members = list.members
        var shares = [Int](repeating: 0, count: self.table.regions.count)
        for sample in 0..<Self.samples {
            shares[self.owner(of: members[members.count * (2 * sample + 1) / (2 * Self.samples)])] += 1
        }
        let enough = min(Self.samples / 4, shares.max() ?? 0)
        return shares.firstIndex { $0 >= enough } ?? self.table.localIndex
    }

    /// The region tag for the keys of new members of `list`.
    fileprivate func tag(forAdditionsTo list: Collection, rule: SealingRule) -> UInt16 {
        self.table.regions[self.home == nil ? self.sealer(of: list, rule: rule) : self.table.localIndex].tag
    }

    /// Whether `bytes` more bytes fit into the list's own record, or the local region can move elements to segments.
    public func canAdd(bytes: Int, to list: Collection, rule: SealingRule) -> Bool {
        self.isUnrestricted || list.bytes + bytes <= rule.longBytes
            || self.selection(in: list, rule: rule) != nil
    }

    /// The ranks of the elements that a write must move into segments when regions are linked. `unsealedBefore` is the
    /// size of the elements that were outside segments before the write.
    public func ranksToSeal(in list: Collection, unsealedBefore: Int, rule: SealingRule) -> [Range<Int>] {
        // Some elements can never be sealed. Seal only after growth, or every write would examine them again.
        let steps = list.unsealedBytes / rule.segmentBytes
        let isDue = list.isLong ? steps > unsealedBefore / rule.segmentBytes || steps >= 8 : rule.isDue(list)
        guard isDue, let selection = self.selection(in: list, rule: rule) else { return [] }
        return 2 * selection.sealedBytes >= rule.segmentBytes ? selection.ranks : []
    }

    /// The elements to move into segments. Nil if the local region may not move any, or if too many bytes would remain
    /// outside segments.
    private func selection(in list: Collection, rule: SealingRule) -> Selection? {
        let members = list.members
        if self.isExclusive { return Selection(ranks: [0..<members.count], sealedBytes: list.unsealedBytes) }
        // Select only local elements: a region that does not know the bucket's home yet may be sealing its own.
        if self.isHome {
            return self.selectLocal(members, in: 0..<members.count, keptBytesMax: rule.longBytes / 2, rule: rule)
        }
        guard self.home == nil, self.sealer(of: list, rule: rule) == self.table.localIndex else { return nil }
        // Another region may be popping the elements at either end, which would reappear if they were sealed.
        let start = Self.countElements(of: members, at: 0..<members.count, within: rule.segmentBytes)
        let last = Self.countElements(of: members, at: (start..<members.count).reversed(), within: rule.segmentBytes)
        return self.selectLocal(members, in: start..<members.count - last, keptBytesMax: rule.longBytes / 2, rule: rule)
    }

    /// How many of the members at these ranks are elements that come before any segment and fit into `bytes`.
    private static func countElements(
        of members: RankedTree<Collection.Member>, at ranks: some Sequence<Int>, within bytes: Int
    ) -> Int {
        var room = bytes
        var count = 0
        for rank in ranks {
            let member = members[rank]
            room -= member.bytes
            guard room >= 0, member.segment == nil else { break }
            count += 1
        }
        return count
    }

    private func selectLocal(
        _ members: RankedTree<Collection.Member>, in ranks: Range<Int>, keptBytesMax: Int, rule: SealingRule
    ) -> Selection? {
        var selection = Selection()
        var run = Run(start: ranks.lowerBound)
        members.forEach(ranks) { member in
            let isElement = member.segment == nil
            if isElement, self.owns(member) {
                run.count += 1
                run.bytes += member.bytes
                return true
            }
            if isElement {
                run.bordersOnOtherRegion = true
                selection.keptBytes += member.bytes
            }
            selection.add(run, rule: rule)
            run = Run(start: run.start + run.count + 1, bordersOnOtherRegion: isElement)
            return selection.keptBytes <= keptBytesMax
        }
        selection.add(run, rule: rule)
        return selection.keptBytes <= keptBytesMax ? selection : nil
    }
}

/// Generates the random key suffixes (*marks*) of the elements that one command adds to a list.
public struct ListMarks {
    private var random: SeededRandom
    private let tag: UInt16?

    /// `rights` is nil if the cluster is not a region.
    public init(for list: Collection, rights: SealingRights?, rule: SealingRule, seed: UInt64) {
        self.random = SeededRandom(seed: seed)
        self.tag = rights?.tag(forAdditionsTo: list, rule: rule)
    }

    /// A random key suffix. Its low 16 bits are the tag of the element's region, if there is one.
    public mutating func next() -> UInt64 {
        let mark = self.random.next()
        return self.tag.map { mark & ~0xFFFF | UInt64($0) } ?? mark
    }
}

/// Consecutive elements of the local region.
private struct Run {
    let start: Int
    var count = 0
    var bytes = 0
    var bordersOnOtherRegion = false
}

/// The elements to move into segments, and the size of the elements that must stay in the list's own record.
private struct Selection {
    var ranks: [Range<Int>] = []
    var sealedBytes = 0
    var keptBytes = 0

    /// Selects `run`, unless it is short and next to another region's element. Tiny segments would soon exhaust the
    /// limit on the number of segments.
    mutating func add(_ run: Run, rule: SealingRule) {
        if run.bordersOnOtherRegion, run.bytes < rule.segmentBytes / 64 {
            self.keptBytes += run.bytes
        } else if run.count > 0 {
            self.ranks.append(run.start..<run.start + run.count)
            self.sealedBytes += run.bytes
        }
    }
}
