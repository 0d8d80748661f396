package import GyreBase
package import NIOCore

/// Names an object with elements of a long list (docs/internals/collections.md#long-lists). Pure value.
package struct SegmentID: Hashable, Sendable {
    /// Where all segments and their registries are.
    package static let bucket = ByteBuffer(string: "gyre:list-segments")

    /// The token of the key that has sealed it.
    package let family: UInt64
    let number: UInt64

    /// Joins the two.
    package init(family: UInt64, number: UInt64) { (self.family, self.number) = (family, number) }

    /// Nil for any other key of the bucket.
    package init?(key: ByteBuffer) {
        let numbers = String(buffer: key).split(separator: "/").compactMap { UInt64($0, radix: 16) }
        guard numbers.count == 2 else { return nil }
        self.init(family: numbers[0], number: numbers[1])
        guard self.name.key == key else { return nil }
    }

    /// Its object.
    package var name: ObjectName { Self.name("\(hexadecimal(self.family))/\(hexadecimal(self.number))") }

    /// The hash of the keys that may name segments of a family.
    package static func registry(of family: UInt64) -> ObjectName { self.name(hexadecimal(family)) }

    private static func name(_ key: String) -> ObjectName {
        guard let name = try? ObjectName(bucket: Self.bucket, key: ByteBuffer(string: key)) else {
            preconditionFailure("a key of 16 or 33 bytes was refused")
        }
        return name
    }
}

/// A member of a list that stands for elements in a segment. Pure value.
package struct Segment: Sendable {
    /// The key of an element has the first half only.
    static let keyBytes = 32
    /// A segment has no more elements, and no longer one.
    package static let (countMax, elementBytesMax) = (1 << 14, 16 << 20)

    package let id: SegmentID
    /// How many elements the object has, and their bytes as a collection counts them.
    package let (count, bytes): (Int, Int)
    /// Those of them that are in the list.
    var left: RangeSet<Int>

    init(_ id: SegmentID, count: Int, bytes: Int) {
        (self.id, self.count, self.bytes, self.left) = (id, count, bytes, RangeSet(0..<count))
    }

    /// Nil for an element.
    init?(key: ByteBuffer, value: @autoclosure () -> ByteBuffer) {
        guard key.readableBytes == Self.keyBytes else { return nil }
        var reader = ByteReader(value())
        func next(upTo most: Int) -> Int? { (try? reader.readVarint()).flatMap { $0 <= most ? Int($0) : nil } }
        guard let family: UInt64 = key.getInteger(at: key.readerIndex + 16),
            let number: UInt64 = key.getInteger(at: key.readerIndex + 24), let count = next(upTo: Self.countMax),
            let bytes = next(upTo: Collection.bytesMax)
        else { return nil }
        var (left, end) = (RangeSet<Int>(), 0)
        while reader.readableBytes > 0 {
            guard let gap = next(upTo: count - end), let length = next(upTo: count - end - gap) else { return nil }
            end += gap + length
            left.insert(contentsOf: end - length..<end)
        }
        guard !left.isEmpty else { return nil }
        (self.id, self.count, self.bytes, self.left) = (SegmentID(family: family, number: number), count, bytes, left)
    }

    /// The key of its member at the place of that key.
    func key(at place: ByteBuffer) -> ByteBuffer {
        var key = ByteBuffer(bytes: place.readableBytesView.prefix(16))
        key.writeRepeatingByte(0, count: 16 - key.readableBytes)
        key.writeMultipleIntegers(self.id.family, self.id.number)
        return key
    }

    /// The value of its member.
    var value: ByteBuffer {
        var writer = ByteWriter(capacity: 32)
        var end = 0
        writer.writeVarint(UInt64(self.count))
        writer.writeVarint(UInt64(self.bytes))
        for range in self.left.ranges {
            writer.writeVarint(UInt64(range.lowerBound - end))
            writer.writeVarint(UInt64(range.count))
            end = range.upperBound
        }
        return writer.finish()
    }

    /// How many are left.
    package var length: Int { self.left.ranges.reduce(0) { $0 + $1.count } }

    /// With only some of those that are left, by their ascending places among them.
    func narrowed(to places: [Range<Int>]) -> Segment {
        var (part, places, start) = (self, places[...], 0)
        part.left = RangeSet()
        for range in self.left.ranges {
            for overlap in places.take(within: start..<start + range.count) {
                part.left.insert(
                    contentsOf: range.lowerBound + overlap.lowerBound..<range.lowerBound + overlap.upperBound)
            }
            start += range.count
        }
        return part
    }

    /// Those that are left, out of the object's `segmentBytes`; nil where that is something else.
    package func elements(in value: ByteBuffer) -> [ByteBuffer]? {
        func number(_ place: Int) -> Int? {
            value.getInteger(at: value.readerIndex + 4 * place, as: UInt32.self).map(Int.init)
        }
        guard number(0) == self.count else { return nil }
        var elements: [ByteBuffer] = []
        for place in self.left.ranges.joined() {
            guard let start = place == 0 ? 0 : number(place), let end = number(place + 1), start <= end,
                let element = value.getSlice(at: value.readerIndex + 4 + 4 * self.count + start, length: end - start)
            else { return nil }
            elements.append(element)
        }
        return elements
    }

    /// The `segmentBytes` of an object with these elements.
    static func encoded(_ elements: [ByteBuffer]) -> ByteBuffer {
        var value = ByteBufferAllocator().buffer(capacity: elements.reduce(4) { $0 + 4 + $1.readableBytes })
        var end: UInt32 = 0
        value.writeInteger(UInt32(elements.count))
        for element in elements {
            end += UInt32(element.readableBytes)
            value.writeInteger(end)
        }
        for element in elements { value.writeImmutableBuffer(element) }
        return value
    }
}

/// What the segments of a list come to. Pure value.
package struct SegmentSums: Sendable {
    /// How many members they are, and how many of these the write that is being made adds.
    package private(set) var (count, new) = (0, 0)
    /// The elements that are left, and about their bytes.
    package private(set) var (length, bytes) = (0, 0)
    /// What their members take of the head.
    private(set) var headBytes = 0

    mutating func add(_ member: Collection.Member?, times factor: Int = 1) {
        guard let member, let segment = member.segment else { return }
        self.count += factor
        if member.origin == nil { self.new += factor }
        self.length += factor * segment.length
        self.bytes += factor * (segment.bytes * segment.length / segment.count)
        self.headBytes += factor * member.bytes
    }
}

/// A segment's object is a hash of one field. So it is stored as a journal, whose bytes no listing reads.
extension Collection {
    /// The object of a segment.
    package init(segmentBytes: ByteBuffer) {
        self.init(.hash)
        self.put(ByteBuffer(), segmentBytes)
    }

    /// Nil for any other collection.
    package var segmentBytes: ByteBuffer? { self.value(of: ByteBuffer(), at: 0) }
}

extension Collection.Member {
    /// Of a member of a list.
    var segment: Segment? { Segment(key: self.key, value: self.value) }

    /// The same segment with fewer elements, or nil without any. It keeps its origin, so that it does not outlive a removal on another side.
    func keeping(_ left: RangeSet<Int>) -> Self? {
        guard var segment = self.segment else { return self }
        segment.left.formIntersection(left)
        return segment.left.isEmpty ? nil : Self(key: self.key, content: .bytes(segment.value), origin: self.origin)
    }
}

extension ArraySlice<Range<Int>> {
    /// What ascending ranges have of a window, counted from its start. Those that end in it are dropped.
    mutating func take(within window: Range<Int>) -> [Range<Int>] {
        var found: [Range<Int>] = []
        while let range = self.first, range.lowerBound < window.upperBound {
            let overlap = range.clamped(to: window)
            if !overlap.isEmpty {
                found.append(overlap.lowerBound - window.lowerBound..<overlap.upperBound - window.lowerBound)
            }
            guard range.upperBound <= window.upperBound else { break }
            self.removeFirst()
        }
        return found
    }
}
