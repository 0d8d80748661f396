import GyreBase
import GyreCausality
import GyreMessages
import GyreStorage
import NIOCore

/// One page of a query that this node coordinates.
final class QueryOperation {
    /// The read of one candidate.
    struct Read {
        let position: ByteBuffer
        /// The object to get; nil if the entry's copy of the record has given the response.
        let name: ObjectName?
        /// Whether the get omits values.
        var isOfHead: Bool
        var response: ClientResponse?
    }

    enum Phase {
        /// The owners are asked for entries.
        case scanning(IndexRound)
        /// The next candidate does not fit in the memory for queries yet.
        case awaitingMemory
        /// Candidates are read, and `unanswered` of the gets have not ended.
        case reading(unanswered: Int)
    }

    /// A page ends at this size, unless it has no row yet.
    static let pageBytesMax = 4 << 20
    /// A page ends after this many candidates, even if none of them was a row.
    static let candidatesMax = 10_000

    let target: ReplyTarget
    let request: QueryRequest
    /// R.
    let needed: Int
    let deadline: Instant
    /// From this time on, a page that has made progress ends instead of beginning more work.
    let endsShortAt: Instant
    var phase = Phase.awaitingMemory
    /// When the remaining owners are asked, if the current scan has not ended by then.
    var scanIsLateAt = Instant.distantFuture
    /// The entries that have yet to be read, and whether the range may have more.
    var candidates: ArraySlice<IndexEntry> = []
    var hasMoreEntries = true
    var reads: [Read] = []
    /// The memory that the rows and the gets in flight may take.
    var reservedBytes = 0
    private(set) var page: QueryAnswer
    private(set) var rowBytes = 0
    private(set) var examined = 0

    init(_ request: QueryRequest, for target: ReplyTarget, needed: Int, from now: Instant, until deadline: Instant) {
        self.target = target
        self.request = request
        self.needed = needed
        self.deadline = deadline
        self.endsShortAt = now.advanced(by: deadline.since(now) / 2)
        self.page = QueryAnswer(rows: [], last: request.after)
    }

    /// Whether a get can omit both values and metadata.
    var needsOnlyExistence: Bool { self.request.keysOnly && self.request.range.termIndex == nil }

    var isExhausted: Bool { self.candidates.isEmpty && !self.hasMoreEntries }

    /// Whether the page must end although the range has more entries.
    func isFull(at now: Instant) -> Bool {
        self.page.rows.count >= self.request.limit || self.examined >= Self.candidatesMax
            || self.examined > 0 && now >= self.endsShortAt
    }

    /// The number of entries to request next. It grows with the number of candidates that were no rows.
    private var nextCount: Int {
        let rows = self.page.rows.count
        return min(max(self.request.limit - rows, self.examined - rows), IndexPage.entriesMax)
    }

    /// The request for the next entries.
    var nextQuestion: IndexQuestion {
        IndexQuestion(
            range: self.page.last.map(self.request.range.after) ?? self.request.range, countMax: self.nextCount)
    }

    /// The memory that the copies of records in the next entries may take.
    var scanBytes: Int { self.request.range.termIndex == nil ? self.nextCount * IndexEntry.recordBytesMax : 0 }

    /// Adds the next candidates to the page while their entries have copies that settle them, and these fit in
    /// `bytesMax`. `respond` gives the response for a copy.
    func takeCopies(bytesMax: Int, at now: WallTime, respond: (ByteBuffer) -> ClientResponse?) {
        let countMax = min(self.request.limit - self.page.rows.count, bytesMax / IndexEntry.recordBytesMax)
        guard countMax > 0, self.candidates.first?.record != nil else { return }
        let keysOnly = self.request.keysOnly
        let nothing = ByteBuffer()
        var rows = exchange(&self.page.rows, with: [])
        var taken = 0
        rows.reserveCapacity(rows.count + min(countMax, self.candidates.count))
        self.candidates.withUnsafeBufferPointer { entries in
            while taken < min(countMax, entries.count), self.rowBytes < Self.pageBytesMax - IndexEntry.recordBytesMax,
                case .found(let record)? = entries[taken].record.flatMap(respond),
                let shown = Self.shown(record, isOfHead: false, at: now)
            {
                self.rowBytes += entries[taken].position.readableBytes + (keysOnly ? 0 : shown.readableBytes)
                rows.append(
                    QueryAnswer.Row(key: entries[taken].position, term: nothing, record: keysOnly ? nothing : shown))
                taken += 1
            }
        }
        self.page = QueryAnswer(rows: rows, last: taken > 0 ? rows.last?.key : self.page.last)
        self.candidates.removeFirst(taken)
        self.examined += taken
    }

    /// Takes the next candidates whose records fit in `bytesMax` and in the page. With `mustTakeOne`, the first is
    /// taken whatever its size. `respond` gives the response for a copy of a record. Returns the memory that the reads
    /// may need.
    func planReads(getsMax: Int, bytesMax: Int, mustTakeOne: Bool, respond: (ByteBuffer) -> ClientResponse?) -> Int {
        var bytes = 0
        var gets = 0
        let countMax = self.request.limit - self.page.rows.count
        let needsOnlyExistence = self.needsOnlyExistence
        var taken = 0
        defer { self.candidates.removeFirst(taken) }
        self.reads.reserveCapacity(min(countMax, self.candidates.count))
        for entry in self.candidates {
            guard self.reads.count < countMax, gets < getsMax else { break }
            let recordBytes = 1 << Int(entry.sizeClass)
            // A small record is read whole even if only its key is wanted, because such a get can join a read round.
            let isOfHead = needsOnlyExistence && recordBytes > ObjectRecord.largeBytes
            let total = bytes + (isOfHead ? ObjectRecord.largeBytes : recordBytes)
            let isFirst = self.reads.isEmpty && self.page.rows.isEmpty
            guard total <= bytesMax || isFirst && mustTakeOne, self.rowBytes + total <= Self.pageBytesMax || isFirst
            else { break }
            taken += 1
            if let response = entry.record.flatMap(respond), case .found = response {
                self.reads.append(Read(position: entry.position, name: nil, isOfHead: false, response: response))
            } else {
                guard let key = self.request.range.parts(of: entry.position)?.key,
                    let name = try? ObjectName(bucket: self.request.range.bucket, key: key)
                else { continue }
                self.reads.append(Read(position: entry.position, name: name, isOfHead: isOfHead))
                gets += 1
            }
            bytes = total
        }
        return bytes
    }

    /// The get for one of `reads`; nil if it needs none.
    func get(at place: Int) -> GetRequest? {
        guard let name = self.reads[place].name else { return nil }
        let isOfHead = self.reads[place].isOfHead
        // A fallback node has only hints, so it would report most candidates as absent.
        var get = GetRequest(name: name, reads: .count(UInt8(self.needed)), primaryReads: .matching, headOnly: isOfHead)
        if isOfHead, self.needsOnlyExistence { get.journal = .head }
        return get
    }

    /// Adds the candidates that exist and have their term to the page. Returns the first failure of a get, which fails the page.
    func takeRows(at now: WallTime) -> Failure? {
        let termIndex = self.request.range.termIndex
        let keysOnly = self.request.keysOnly
        let nothing = ByteBuffer()
        self.page.rows.reserveCapacity(self.page.rows.count + self.reads.count)
        for place in self.reads.indices {
            switch self.reads[place].response {
            case .found(let record)?:
                guard let shown = Self.shown(record, isOfHead: self.reads[place].isOfHead, at: now) else { break }
                var key = self.reads[place].position
                var term = nothing
                if let index = termIndex {
                    guard let parts = index.parts(of: key), Self.has(parts.term, in: index, shown) else { break }
                    term = parts.term
                    key = parts.key
                }
                self.rowBytes += key.readableBytes + (keysOnly ? 0 : shown.readableBytes)
                self.page.rows.append(QueryAnswer.Row(key: key, term: term, record: keysOnly ? nothing : shown))
            case .notFound?: break
            case let response: return Failure(response ?? .done)
            }
        }
        self.examined += self.reads.count
        self.page.last = self.reads.last?.position ?? self.page.last
        self.reads.removeAll(keepingCapacity: true)
        return nil
    }

    /// Whether a sibling that the get has returned has the term. The entry may be that of an expired or replaced one.
    private static func has(_ term: ByteBuffer, in index: IndexName, _ record: ByteBuffer) -> Bool {
        let versions = try? Siblings(encoded: record).versions
        return versions?.contains { IndexTerms($0.metadata).contains(term, in: index) } ?? false
    }

    /// The record without the members of a collection; nil for a collection that has none.
    private static func shown(_ record: ByteBuffer, isOfHead: Bool, at now: WallTime) -> ByteBuffer? {
        guard Siblings.latest(of: record)?.isCollection ?? false, let siblings = try? Siblings(encoded: record),
            siblings.collectionKind != nil
        else { return record }
        return !isOfHead && siblings.isEmptyCollection(at: now) ? nil : siblings.withoutValues().encoded
    }
}
