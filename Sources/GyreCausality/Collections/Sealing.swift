public import NIOCore

/// Decides when a list is *sealed*, which moves elements from the list's own record into segments.
public struct SealingRule: Sendable {
    /// A list above this size becomes *long*. Programs without segment support can read shorter lists in full.
    public var longBytes = Collection.bytesMax
    /// A long list is sealed when this many bytes are outside segments. A segment has up to twice as many bytes.
    public var segmentBytes = 1 << 20

    /// From this size on, the elements that any region adds to a list belong to the region that seals it.
    var claimedBytes: Int { self.longBytes / 16 }

    /// Creates a rule with the default sizes.
    public init() {}

    /// Whether `list` must move elements into segments before it is written.
    public func isDue(_ list: Collection) -> Bool {
        guard list.isLong else { return list.kind == .list && list.bytes > self.longBytes }
        return list.unsealedBytes >= self.segmentBytes
            || list.count(at: 0) - list.sums.count >= Segment.countMax / 2
    }
}

/// Moves the elements of a list into segments, one segment at a time.
public struct Sealing: Sendable {
    private let list: Collection
    private let members: RankedTree<Collection.Member>
    private let bytesMax: Int
    /// The ranks of the elements that have yet to be moved into segments, in ascending order.
    private var ranks: ArraySlice<Range<Int>>
    private var place = 0
    private var sealed: [Collection.Member] = []

    /// Prepares to seal the elements at the ascending `ranks`, or all elements if `ranks` is nil.
    public init(_ list: Collection, ranks: [Range<Int>]? = nil, by rule: SealingRule = SealingRule()) {
        self.list = list
        self.members = list.members
        self.bytesMax = 2 * rule.segmentBytes
        self.ranks = ArraySlice(ranks ?? [0..<list.count(at: 0)])
    }

    /// Seals the next segment under `id` and returns its encoded elements, or nil if nothing is left to seal.
    public mutating func next(as id: SegmentID) -> ByteBuffer? {
        while self.place < self.members.count {
            self.ranks = self.ranks.drop { [place = self.place] in $0.upperBound <= place }
            let member = self.members[self.place]
            if member.segment == nil, self.ranks.first?.contains(self.place) == true { break }
            self.sealed.append(member)
            self.place += 1
        }
        guard self.place < self.members.count, let end = self.ranks.first?.upperBound else { return nil }
        var (elements, bytes) = ([ByteBuffer](), 0)
        self.members.forEach(self.place..<min(end, self.place + Segment.countMax)) { member in
            guard member.segment == nil, elements.isEmpty || bytes + member.bytes <= self.bytesMax else { return false }
            elements.append(member.value)
            bytes += member.bytes
            return true
        }
        guard !elements.isEmpty else { return nil }
        let segment = Segment(id, count: elements.count, bytes: min(bytes, Collection.bytesMax))
        self.sealed.append(.init(key: segment.key(at: self.members[self.place].key), content: .bytes(segment.value)))
        self.place += elements.count
        return Segment.encoded(elements)
    }

    /// The resulting list. Valid once `next` has returned nil.
    public var head: Collection {
        // Sort again, because keys chosen by a client may change order when they are truncated to 16 bytes.
        Collection(.list, members: self.sealed.sorted { $0.precedes($1) }, seen: self.list.seen, dots: self.list.dots)
    }
}
