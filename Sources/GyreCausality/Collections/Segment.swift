public import GyreBase
public import NIOCore

/// Identifies a *segment*, an object that stores elements of a long list (docs/internals/collections.md#long-lists).
public struct SegmentID: Hashable, Sendable {
    /// The bucket that contains all segments and their registries.
    public static let bucket = ByteBuffer(string: "gyre:list-segments")

    /// The token of the list key that created the segment.
    public let family: UInt64
    let number: UInt64

    public init(family: UInt64, number: UInt64) { (self.family, self.number) = (family, number) }

    /// Parses the key of a segment. Returns nil for any other key in the bucket.
    public init?(key: ByteBuffer) {
        let numbers = String(buffer: key).split(separator: "/").compactMap { UInt64($0, radix: 16) }
        guard numbers.count == 2 else { return nil }
        self.init(family: numbers[0], number: numbers[1])
        guard self.name.key == key else { return nil }
    }

    /// The name of the object that stores the segment.
    public var name: ObjectName { Self.name("\(hexadecimal(self.family))/\(hexadecimal(self.number))") }

    /// The name of a family's *registry*, a Redis hash of the list keys that may refer to the family's segments.
    public static func registry(of family: UInt64) -> ObjectName { self.name(hexadecimal(family)) }

    private static func name(_ key: String) -> ObjectName {
        guard let name = try? ObjectName(bucket: Self.bucket, key: ByteBuffer(string: key)) else {
            preconditionFailure("a key of 16 or 33 bytes was refused")
        }
        return name
    }
}

/// A list member that refers to elements in a segment.
public struct Segment: Sendable {
    /// The length of a segment reference's key. The key of an element is half as long.
    static let keyBytes = 32
    /// The maximum number of elements in a segment, and the maximum size of one element.
    public static let (countMax, elementBytesMax) = (1 << 14, 16 << 20)

    public let id: SegmentID
    /// The number of elements in the segment object, and their size as measured by `Collection.bytes`.
    public let (count, bytes): (Int, Int)
    /// The indexes of the elements that are still in the list.
    var left: RangeSet<Int>

    init(_ id: SegmentID, count: Int, bytes: Int) {
        (self.id, self.count, self.bytes, self.left) = (id, count, bytes, RangeSet(0..<count))
    }

    /// Decodes a list member. Returns nil if it is a plain element.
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

    /// The member key for this segment, at the same list position as the key `place`.
    func key(at place: ByteBuffer) -> ByteBuffer {
        var key = ByteBuffer(bytes: place.readableBytesView.prefix(16))
        key.writeRepeatingByte(0, count: 16 - key.readableBytes)
        key.writeMultipleIntegers(self.id.family, self.id.number)
        return key
    }

    /// The member value: the count, the size, and the ranges of remaining elements.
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

    /// The number of remaining elements.
    public var length: Int { self.left.ranges.reduce(0) { $0 + $1.count } }

    /// A copy that keeps only some of the remaining elements. `places` are ascending indexes among the remaining ones.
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

    /// Extracts the remaining elements from `value`, the `segmentBytes` of the segment's object. Nil if it is
    /// malformed.
    public func elements(in value: ByteBuffer) -> [ByteBuffer]? {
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

    /// Encodes elements as the `segmentBytes` of a segment's object.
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

/// Totals over the segment references of a list.
public struct SegmentSums: Sendable {
    /// The number of segment references, and how many of them the write in progress adds.
    public private(set) var (count, new) = (0, 0)
    /// The number of remaining elements in the segments, and their approximate size.
    public private(set) var (length, bytes) = (0, 0)
    /// The bytes that the segment references occupy in the list's own record.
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

/// A segment is stored as a hash with one field. It is therefore a journal, whose value key listings do not read.
extension Collection {
    /// Creates the collection that stores a segment.
    public init(segmentBytes: ByteBuffer) {
        self.init(.hash)
        self.put(ByteBuffer(), segmentBytes)
    }

    /// The encoded elements, or nil if this collection is not a segment.
    public var segmentBytes: ByteBuffer? { self.value(of: ByteBuffer(), at: 0) }
}

extension Collection.Member {
    /// The segment that this list member refers to, if any.
    var segment: Segment? { Segment(key: self.key, value: self.value) }

    /// This segment reference restricted to the elements in `left`, or nil if none remain. It keeps its origin, so that
    /// a concurrent removal still removes it.
    func keeping(_ left: RangeSet<Int>) -> Self? {
        guard var segment = self.segment else { return self }
        segment.left.formIntersection(left)
        return segment.left.isEmpty ? nil : Self(key: self.key, content: .bytes(segment.value), origin: self.origin)
    }
}

extension ArraySlice<Range<Int>> {
    /// The parts of these ascending ranges that overlap `window`, relative to its start. Ranges that end within the
    /// window are removed from the slice.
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
