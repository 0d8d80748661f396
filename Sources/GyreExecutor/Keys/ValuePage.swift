import GyreBase
public import GyreCausality
public import GyreMessages
public import NIOCore

/// The data needed to show one page of a key's value.
public struct ValuePage: Sendable {
    /// The siblings that the node has returned. For a journal, this may be only the tail.
    public let siblings: Siblings
    /// The members, if the key has a single version and that is a collection. They are shared with the node's cache.
    public let collection: Collection?
    /// The string, if the key has a single version and that is the journal of a string.
    public fileprivate(set) var string: PagedString?
    /// The requested elements of a long list, or fewer if a size limit was reached. Empty for any other value.
    public fileprivate(set) var elements: [ByteBuffer] = []
    /// The time by which expiries are judged, in milliseconds since 1970. See `KeyState.now`.
    public let now: UInt64
}

extension Executor {
    /// Hands a request to the node, and calls the closure once with the response.
    public typealias Ask = (ClientRequest, @escaping (ClientResponse) -> Void) -> Void

    /// Reads a key without a lock. For a cached collection, only the changes since the last read are transferred.
    ///
    /// - Parameter positions: The members to show. For a long list, only the segments that contain them are read.
    public func readPage(
        _ get: GetRequest, positions: Range<Int>, ask: @escaping Ask,
        then: @escaping (Result<ValuePage, Failure>) -> Void
    ) {
        PageRead(get, positions, in: self, send: ask, then: then).begin()
    }
}

/// One call of `Executor.readPage`.
private final class PageRead: RequestSender {
    /// A page of a long list ends after this many bytes of segments, because one element can have 16 MiB.
    private static let segmentBytesMax = 4 << 20
    /// The maximum number of attempts. No lock is held, so a segment may be deleted after the list was read, and the
    /// read then starts again.
    private static let attemptsMax = 3

    let takesLock = false
    private let request: GetRequest
    private let positions: Range<Int>
    private let executor: Executor
    private let send: Executor.Ask
    private let reply: (Result<ValuePage, Failure>) -> Void
    private var attempts = 0
    /// The latest response for the key itself. It is kept because a `KeyState` does not have the individual siblings.
    private var response: ClientResponse?

    init(
        _ request: GetRequest, _ positions: Range<Int>, in executor: Executor, send: @escaping Executor.Ask,
        then reply: @escaping (Result<ValuePage, Failure>) -> Void
    ) {
        self.request = request
        self.positions = positions
        self.executor = executor
        self.send = send
        self.reply = reply
    }

    func ask(_ request: ClientRequest, then: @escaping (ClientResponse) -> Void) {
        self.send(request) { response in
            if request.name == self.request.name { self.response = response }
            then(response)
        }
    }

    func begin() {
        self.attempts += 1
        self.executor.cache.read(self.request, through: self) { result in
            switch result {
            case .success(let key): self.onRead(key)
            case .failure(let failure): self.reply(.failure(failure))
            }
        }
    }

    private func onRead(_ key: KeyState) {
        guard case .found(let record) = self.response else {
            return self.reply(
                .success(ValuePage(siblings: Siblings(context: key.context, sorted: []), collection: nil, now: key.now))
            )
        }
        guard let siblings = try? Siblings(encoded: record) else { return self.reply(.failure(.corrupt)) }
        let collection = siblings.versions.count == 1 ? key.journal?.all ?? Collection(siblings.versions[0]) : nil
        var page = ValuePage(siblings: siblings, collection: collection, now: key.now)
        page.string = key.pages
        guard let list = collection, list.isLong else { return self.reply(.success(page)) }
        let parts = list.parts([self.positions.clamped(to: 0..<list.length)]).map(\.part)
        self.append(parts[...], to: page, segmentBytes: 0)
    }

    /// Adds the elements of `parts` to the page, and replies. `segmentBytes` is the size of the segments read so far.
    private func append(_ parts: ArraySlice<ListPart>, to page: ValuePage, segmentBytes: Int) {
        var parts = parts
        var page = page
        while case .element(let element) = parts.first {
            page.elements.append(element)
            parts.removeFirst()
        }
        guard case .segment(let segment) = parts.popFirst(), segmentBytes < Self.segmentBytesMax else {
            return self.reply(.success(page))
        }
        self.executor.segments.read(segment.id.name, through: self) { result in
            switch result {
            case .success(var key):
                guard let value = (try? key.collection(.hash))?.segmentBytes, let elements = segment.elements(in: value)
                else { return self.reply(.failure(.corrupt)) }
                page.elements += elements
                self.append(parts, to: page, segmentBytes: segmentBytes + segment.bytes)
            case .failure(.missingSegment) where self.attempts < Self.attemptsMax: self.begin()
            case .failure(let failure): self.reply(.failure(failure))
            }
        }
    }
}
