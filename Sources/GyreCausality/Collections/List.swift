public import NIOCore

/// A member of a list: either one element, or a reference to a segment.
public enum ListPart: Sendable {
    case element(ByteBuffer)
    case segment(Segment)

    fileprivate var length: Int { if case .segment(let segment) = self { segment.length } else { 1 } }

    /// The elements of this part, or nil if its segment is damaged or missing from `segments`.
    public func elements(in segments: [SegmentID: ByteBuffer]) -> [ByteBuffer]? {
        switch self {
        case .element(let element): [element]
        case .segment(let segment): segments[segment.id].flatMap(segment.elements)
        }
    }
}

/// List operations. A long list has more elements than members, so an *index* counts elements and a *rank* counts
/// members.
extension Collection {
    /// The distance between the positions of two consecutive pushes. It leaves room for later insertions.
    public static let placeStep: Int64 = 1 << 20

    /// The key of an element at position `place`. Keys sort by position. The random `mark` distinguishes elements that
    /// were concurrently put at the same position.
    public static func placeKey(_ place: Int64, mark: UInt64) -> ByteBuffer {
        var key = ByteBufferAllocator().buffer(capacity: 16)
        key.writeInteger(UInt64(bitPattern: place) ^ 1 << 63)
        key.writeInteger(mark)
        return key
    }

    /// The position that `key` encodes.
    public static func place(_ key: ByteBuffer) -> Int64 {
        let bits = key.getInteger(at: key.readerIndex, as: UInt64.self) ?? 0
        return Int64(bitPattern: bits ^ 1 << 63)
    }

    /// Pushes elements in order onto the front or back. `mark` supplies the random suffix of each key.
    public mutating func push(_ values: [ByteBuffer], isFront: Bool, mark: () -> UInt64) {
        let step = isFront ? -Self.placeStep : Self.placeStep
        var place = self.isEmpty ? -step : Self.place(self[isFront ? 0 : self.count(at: 0) - 1].key)
        for value in values {
            place &+= step
            self.put(Self.placeKey(place, mark: mark()), value)
        }
    }

    // MARK: - Reading

    /// The limits on the total size of a list, as measured by `bytes`, and on its number of segment references.
    public static let (listBytesMax, segmentsMax) = (2 << 30, 1 << 15)

    /// Whether some of the list's elements are stored in segments.
    public var isLong: Bool { self.sums.count > 0 }
    /// The number of elements, including those in segments.
    public var length: Int { self.count(at: 0) - self.sums.count + self.sums.length }

    /// The size of the elements that are not in a segment.
    public var unsealedBytes: Int { self.bytes - self.sums.headBytes }

    /// The segments, in list order.
    public var segments: [Segment] {
        var all: [Segment] = []
        if self.isLong { self.members.visit { if let segment = $0.pointee.segment { all.append(segment) } } }
        return all
    }

    /// The element or segment reference at `rank`.
    public func part(at rank: Int) -> ListPart {
        let (key, value) = self[rank]
        return Segment(key: key, value: value).map(ListPart.segment) ?? .element(value)
    }

    /// The rank of the member that contains `index`, and the index of its first element. Searches from the nearer end.
    private func locate(_ index: Int) -> (rank: Int, start: Int) {
        guard self.isLong else { return (index, index) }
        var (rank, start) = index < self.length / 2 ? (0, 0) : (self.count(at: 0), self.length)
        guard rank > 0 else {
            while case let end = start + self.part(at: rank).length, end <= index { (rank, start) = (rank + 1, end) }
            return (rank, start)
        }
        while start > index { (rank, start) = (rank - 1, start - self.part(at: rank - 1).length) }
        return (rank, start)
    }

    /// The members that contain the elements at `indices`, which must ascend. Segments are narrowed to those elements.
    public func parts(_ indices: [Range<Int>]) -> [(rank: Int, part: ListPart)] {
        var (rest, found) = (indices.filter { !$0.isEmpty }[...], [(rank: Int, part: ListPart)]())
        guard var (rank, start) = rest.first.map({ self.locate($0.lowerBound) }) else { return [] }
        while !rest.isEmpty {
            let part = self.part(at: rank)
            let overlap = rest.take(within: start..<start + part.length)
            if case .segment(let segment) = part, !overlap.isEmpty {
                found.append((rank, .segment(segment.narrowed(to: overlap))))
            } else if !overlap.isEmpty {
                found.append((rank, part))
            }
            (rank, start) = (rank + 1, start + part.length)
        }
        return found
    }

    /// A copy of the list with its segments expanded into elements, or nil if a segment is missing or damaged.
    public func expanded(from segments: [SegmentID: ByteBuffer]) -> Collection? {
        var all = Collection(.list)
        for rank in 0..<self.count(at: 0) {
            guard let elements = self.part(at: rank).elements(in: segments) else { return nil }
            all.push(elements, isFront: false) { 0 }
        }
        return all
    }

    // MARK: - Changing

    /// Removes the elements at `indices`, which must ascend.
    public mutating func remove(_ indices: [Range<Int>]) {
        guard self.isLong else {
            for key in indices.joined().map({ self[$0].key }) { self.remove(key, at: 0) }
            return
        }
        for (member, part) in self.parts(indices).map({ (self.member(at: $0.rank), $0.part) }) {
            var rest: Member?
            if case .segment(let gone) = part { rest = member.keeping(RangeSet(0..<gone.count).subtracting(gone.left)) }
            _ = self.change(member.key, from: member, to: rest)
        }
    }

    /// Replaces the element at `index`. Returns false, and changes nothing, if `rights` forbid splitting its segment.
    public mutating func set(_ value: ByteBuffer, at index: Int, rights: SealingRights?, mark: () -> UInt64) -> Bool {
        let rank = self.locate(index).rank
        if case .element = self.part(at: rank) {
            self.replace(at: rank, with: value)
            return true
        }
        guard rights?.mayReplace(self.member(at: rank)) ?? true else { return false }
        var changed = self
        changed.remove([index..<index + 1])
        changed.settle()
        guard changed.insert(value, at: index, rights: rights, mark: mark) else { return false }
        self = changed
        return true
    }

    /// Inserts an element at `index`. Returns false, and changes nothing, if the `rights` do not allow it.
    public mutating func insert(_ value: ByteBuffer, at index: Int, rights: SealingRights?, mark: () -> UInt64) -> Bool
    {
        var (rank, start) = self.locate(index)
        var new = [ListPart.element(value)]
        let unsplit = start < index ? self : nil
        if start < index {
            guard rights?.mayReplace(self.member(at: rank)) ?? true else { return false }
            let behind = [index..<start + self.part(at: rank).length]
            new += self.parts(behind).map(\.part)
            self.remove(behind)
            rank += 1
        }
        let (count, gaps) = (self.count(at: 0), Int64(new.count + 1))
        let low = rank > 0 ? Self.place(self[rank - 1].key) : nil
        let high = rank < count ? Self.place(self[rank].key) : nil
        var place = low ?? (high ?? 0) &- Self.placeStep * gaps
        var step = high.map { ($0 &- place) / gaps } ?? Self.placeStep
        if step < 1, let rights, !self.members.forEach(0..<count, rights.mayReplace) {
            guard let unsplit else { return self.squeeze(value, before: rank, mark: mark()) }
            self = unsplit
            return false
        }
        if step < 1 {
            // No free position is left between the neighbors, so renumber all members.
            new = (0..<rank).map(self.part) + new + (rank..<count).map(self.part)
            (place, step) = (-Self.placeStep, Self.placeStep)
            self.removeAll()
        }
        for part in new {
            place &+= step
            let key = Self.placeKey(place, mark: mark())
            switch part {
            case .element(let element): self.put(key, element)
            case .segment(let segment): self.put(segment.key(at: key), segment.value)
            }
        }
        return true
    }

    /// Adds an element between two members that have no free position between them, by choosing its key's random
    /// suffix. Returns false if too few suffixes are left to avoid a collision with an insertion by another region.
    private mutating func squeeze(_ value: ByteBuffer, before rank: Int, mark: UInt64) -> Bool {
        guard rank > 0, rank < self.count(at: 0) else { return false }
        // Ignore the low 16 bits, which identify a region.
        let low = self.member(at: rank - 1).outline >> 16
        let gap = (self.member(at: rank).outline >> 16) - low
        guard gap >= 1 << 32 else { return false }
        let position = low + gap / 4 + UInt128(mark >> 16) % (gap / 2)
        var key = ByteBufferAllocator().buffer(capacity: 16)
        key.writeInteger(UInt64(truncatingIfNeeded: position >> 48))
        key.writeInteger(UInt64(truncatingIfNeeded: position << 16) | mark & 0xFFFF)
        self.put(key, value)
        return true
    }
}

extension [Version] {
    /// The segments that the lists among these versions refer to.
    public var segments: [SegmentID] {
        self.flatMap { $0.collectionKind == .list ? Collection($0)?.segments.map(\.id) ?? [] : [] }
    }
}

extension VersionMetadata {
    /// Whether this metadata and the whole `value` form a list that refers to a segment. Such a list is always stored
    /// as a journal, so readers of other values need not check.
    public func isOfLongList(_ value: ByteBuffer) -> Bool {
        !self.isEmpty && Collection.Kind(self) == .list && !self.isAppending
            && Collection(.list, value, by: nil)?.isLong ?? false
    }
}
