public import GyreCausality
public import NIOCore

/// A request to delete the keys that a bucket had at a given moment, within one range of the ring.
///
/// Each request surveys or deletes one page. The response gives the position of the next page, which any node can handle.
public struct ClearRequest: Hashable, Sendable {
    public var bucket: ByteBuffer
    /// Only keys that begin with these bytes, at most `ObjectName.keyBytesMax`.
    public var prefix: ByteBuffer
    /// Values that were written after this moment are kept.
    public var moment: Moment
    /// The start of the range.
    public var from: ListPosition
    /// The exclusive end of the range; nil for the end of the ring.
    public var end: ListPosition?
    /// Whether the page only reports the authors of its keys. This requires an exact moment.
    public var isSurvey = false
    /// If set, only the keys that it includes are deleted. It cannot be encoded, so the node that receives the request
    /// from its Redis layer processes the page itself.
    public var filter: KeyFilter?

    /// By default, the range is the whole ring.
    public init(
        bucket: ByteBuffer, prefix: ByteBuffer = ByteBuffer(), moment: Moment, from: ListPosition = .start,
        end: ListPosition? = nil, filter: KeyFilter? = nil
    ) {
        self.bucket = bucket
        self.prefix = prefix
        self.moment = moment
        self.from = from
        self.end = end
        self.filter = filter
    }
}

/// Selects keys by a rule that the node does not know, such as the hash slots of Redis Cluster.
public final class KeyFilter: Hashable, Sendable {
    public let includes: @Sendable (_ key: ByteBuffer) -> Bool

    public init(_ includes: @escaping @Sendable (_ key: ByteBuffer) -> Bool) { self.includes = includes }

    public static func == (left: KeyFilter, right: KeyFilter) -> Bool { left === right }

    public func hash(into hasher: inout Hasher) { hasher.combine(ObjectIdentifier(self)) }
}

/// The result of clearing one page.
public struct ClearedKeys: Hashable, Sendable {
    /// The number of keys whose values from before `ClearRequest.moment` were deleted.
    public var deleted: UInt64
    /// The start of the next page; nil if the range is finished. It never moves past a key whose delete failed.
    public var next: ListPosition?

    /// For a survey, the union of the contexts of the page's live keys.
    public var authors: VersionVector

    public init(deleted: UInt64, next: ListPosition?, authors: VersionVector = VersionVector()) {
        self.deleted = deleted
        self.next = next
        self.authors = authors
    }
}

extension AdminRequest {
    /// Requests an exact cutoff. A cluster that has not adopted the current format returns one that is not exact.
    public static var exactMoment: AdminRequest { .moment(after: nil, isExact: true) }
}

extension Failure {
    /// The refusal of a clear whose cutoff would exceed `Moment.authorsMax`.
    public static let tooManyAuthors = Failure.badRequest(
        "the keys were written under more than \(Moment.authorsMax) author IDs; "
            + "delete them in parts with 'gyre delete --prefix'")
}

/// Plans the pages of a clear, several of which run at a time, and adds up their results.
///
/// The walk starts with one page for each bucket, which is enough for a small bucket. Whenever no other page is
/// waiting, the remaining range is split in half, so that a large bucket is soon spread over all nodes.
///
/// With an exact moment, it walks twice. The first walk is the survey, which completes the moment and deletes nothing.
public struct ClearWalk: Sendable {
    /// The maximum number of pages in flight.
    public static let pagesMax = 8

    private var waiting: [ClearRequest] = []
    private var underWay = 0
    private var size: UInt64 = 0
    private var left: UInt64 = 0
    /// A request for the whole of each bucket, and those of the buckets in which the survey has found keys.
    private let buckets: [ClearRequest]
    private var occupied: Set<ByteBuffer> = []
    private var authors = VersionVector()
    /// Whether the survey has yet to end, in which case nothing has been deleted.
    public private(set) var isSurveying = false
    /// Keys deleted so far.
    public private(set) var deleted: UInt64 = 0

    /// Begins with all of `buckets`.
    public init(buckets: [ByteBuffer], prefix: ByteBuffer = ByteBuffer(), filter: KeyFilter? = nil, moment: Moment) {
        self.buckets = buckets.map { ClearRequest(bucket: $0, prefix: prefix, moment: moment, filter: filter) }
        self.begin(self.buckets, isSurvey: moment.isExact && !buckets.isEmpty)
    }

    private mutating func begin(_ requests: [ClearRequest], isSurvey: Bool) {
        self.isSurveying = isSurvey
        self.waiting = requests.reversed()
        for index in self.waiting.indices { self.waiting[index].isSurvey = isSurvey }
        self.size = requests.reduce(0) { $0 + $1.size }
        self.left = self.size
    }

    /// Whether all pages are finished.
    public var isOver: Bool { self.waiting.isEmpty && self.underWay == 0 }

    /// The fraction of the deletions that is finished, from 0 to 1.
    public var share: Double {
        self.isSurveying ? 0 : self.size == 0 ? 1 : Double(self.size - self.left) / Double(self.size)
    }

    /// Returns the next page to request, or nil if `pagesMax` pages are in flight or none is waiting.
    public mutating func next() -> ClearRequest? {
        guard self.underWay < Self.pagesMax, let request = self.waiting.popLast() else { return nil }
        self.underWay += 1
        return request
    }

    /// Records the result of a page, and queues the rest of its range. Returns a failure if the clear cannot continue.
    @discardableResult
    public mutating func take(_ page: ClearedKeys, of request: ClearRequest) -> Failure? {
        self.authors.merge(page.authors)
        if request.isSurvey, self.authors.entries.count + request.moment.unissued.entries.count > Moment.authorsMax {
            return .tooManyAuthors
        }
        if !page.authors.isEmpty { self.occupied.insert(request.bucket) }
        self.underWay -= 1
        self.deleted &+= page.deleted
        self.queueRest(of: request, after: page)
        guard self.isSurveying, self.isOver else { return nil }
        var moment = request.moment
        moment.add(surveyed: self.authors)
        var requests = self.buckets.filter { self.occupied.contains($0.bucket) }
        for index in requests.indices { requests[index].moment = moment }
        self.begin(requests, isSurvey: false)
        return nil
    }

    private mutating func queueRest(of request: ClearRequest, after page: ClearedKeys) {
        var rest = request
        // Never move backward, whatever the node answered.
        rest.from = max(request.from, page.next ?? .start)
        guard page.next != nil, rest.size > 0 else {
            self.left -= request.size
            return
        }
        self.left -= request.size - rest.size
        if self.waiting.isEmpty, let middle = rest.middle {
            var half = rest
            half.from = middle
            rest.end = middle
            self.waiting.append(half)
        }
        self.waiting.append(rest)
    }

    /// Queues a failed page again.
    public mutating func giveBack(_ request: ClearRequest) {
        self.underWay -= 1
        self.waiting.append(request)
    }
}

extension ClearRequest {
    /// The number of `ListPosition`s in the range.
    fileprivate var size: UInt64 {
        let end = self.end?.rawValue ?? ListPosition.count
        return end - min(end, self.from.rawValue)
    }

    /// The midpoint of the range; nil if the range is too small to split.
    fileprivate var middle: ListPosition? {
        self.size < 2 ? nil : ListPosition(rawValue: self.from.rawValue + self.size / 2)
    }
}
