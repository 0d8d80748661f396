package import NIOCore

/// When the elements in a list's own record move into segments. Pure value.
package struct SealingRule: Sendable {
    /// From so many bytes on a list is long. Below it, programs that know no segments can read it whole.
    package var longBytes = Collection.bytesMax
    /// Then it is sealed whenever so many have come; a segment has up to twice as many.
    package var segmentBytes = 1 << 20

    /// From this size on, the elements that any region adds to a list belong to the region that seals it.
    var claimedBytes: Int { self.longBytes / 16 }

    /// That of a server.
    package init() {}

    /// Whether a collection is to be sealed before it is written.
    package func isDue(_ list: Collection) -> Bool {
        guard list.isLong else { return list.kind == .list && list.bytes > self.longBytes }
        return list.unsealedBytes >= self.segmentBytes
            || list.count(at: 0) - list.sums.count >= Segment.countMax / 2
    }
}

/// Moves the elements of a list into segments, one segment at a time. Pure value.
package struct Sealing: Sendable {
    private let list: Collection
    private let members: RankedTree<Collection.Member>
    private let bytesMax: Int
    /// The ranks that are still to be sealed, ascending.
    private var ranks: ArraySlice<Range<Int>>
    private var place = 0
    private var sealed: [Collection.Member] = []

    /// One that has not begun. It seals the elements at the ascending `ranks`, or all of them.
    package init(_ list: Collection, ranks: [Range<Int>]? = nil, by rule: SealingRule = SealingRule()) {
        self.list = list
        self.members = list.members
        self.bytesMax = 2 * rule.segmentBytes
        self.ranks = ArraySlice(ranks ?? [0..<list.count(at: 0)])
    }

    /// The value of the next segment, which gets that name; nil at the end.
    package mutating func next(as id: SegmentID) -> ByteBuffer? {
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

    /// The list once `next` has ended.
    package var head: Collection {
        // Keys of a client's own making may lose their order when they are cut to 16 bytes.
        Collection(.list, members: self.sealed.sorted { $0.precedes($1) }, seen: self.list.seen, dots: self.list.dots)
    }
}
