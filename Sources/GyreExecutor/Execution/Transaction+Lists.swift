import GyreBase
public import GyreCausality
import GyreMessages
public import NIOCore

/// The segments of long lists that a transaction has read.
struct SegmentsRead: Sendable {
    /// The progress of a search that is waiting for segments.
    struct Search {
        var step = 0
        var passed = 0
        var found: [Int] = []
    }

    /// Above this count, the segments that the current command does not need are dropped.
    fileprivate static let keptMost = 4
    /// The maximum size of the segments that one command may read at once.
    fileprivate static let bytesMax = 128 << 20

    var values: [SegmentID: ByteBuffer] = [:]
    /// Set if a read of further segments has failed.
    var failure: Failure?
    var search: Search?
}

/// Reads elements of lists. If a segment has not been read yet, these methods add it to `missing` and throw. A handler
/// must therefore call them before it changes anything.
extension Transaction {
    /// Returns the elements at these indices.
    public mutating func elements(_ places: Range<Int>, of list: Collection) throws -> [ByteBuffer] {
        guard list.isLong else { return places.map { list[$0].value } }
        let parts = list.parts([places]).map(\.part)
        try self.need(parts)
        return try parts.flatMap(self.elements)
    }

    /// Returns the indices of the first `count` elements that equal `value`. At most `looks` elements are compared,
    /// starting at the front or the back.
    public mutating func places(
        of value: ByteBuffer, in list: Collection, fromBack: Bool = false, count: UInt64, looks: Int = .max
    ) throws -> [Int] {
        var search = self.segments.search.take() ?? SegmentsRead.Search()
        let (members, length) = (list.count(at: 0), list.length)
        var goesOn: Bool { search.passed < looks && search.found.count < count }
        func part(_ step: Int) -> ListPart { list.part(at: fromBack ? members - 1 - step : step) }
        func look(at element: ByteBuffer) {
            if element == value { search.found.append(fromBack ? length - 1 - search.passed : search.passed) }
            search.passed += 1
        }
        while search.step < members, goesOn {
            switch part(search.step) {
            case .element(let element): look(at: element)
            case .segment(let segment):
                if self.segments.values[segment.id] == nil {
                    // Most searches end early, so read only a few segments at first.
                    let end = min(members, search.step + min(8, 1 + search.step))
                    defer { if !self.missing.isEmpty { self.segments.search = search } }
                    try self.need((search.step..<end).map(part))
                }
                let elements = try self.elements(of: .segment(segment))
                for element in fromBack ? elements.reversed() : elements where goesOn { look(at: element) }
            }
            search.step += 1
        }
        return search.found
    }

    private func elements(of part: ListPart) throws -> [ByteBuffer] {
        guard let elements = part.elements(in: self.segments.values) else { throw KeyError.corrupt }
        return elements
    }

    private mutating func need(_ parts: [ListPart]) throws {
        var needed: [SegmentID: Int] = [:]
        for case .segment(let segment) in parts { needed[segment.id] = segment.bytes }
        let lacking = needed.keys.filter { self.segments.values[$0] == nil }
        guard !lacking.isEmpty else { return }
        guard needed.values.reduce(0, +) <= SegmentsRead.bytesMax else { throw KeyError.longList }
        if let failure = self.segments.failure { throw failure }
        if self.segments.values.count > SegmentsRead.keptMost {
            self.segments.values = self.segments.values.filter { needed[$0.key] != nil }
        }
        self.missing = lacking.map(\.name).sorted()
        throw KeyError.deferred
    }
}
