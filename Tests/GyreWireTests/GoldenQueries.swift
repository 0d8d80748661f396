import GyreBase
import GyreMessages
import GyreWire
import NIOCore

extension Golden {
    /// The frames of queries, with all options and with none.
    static var queryFrames: [(String, Frame)] {
        let bucket = ByteBuffer(string: "b@ordered")
        let key = ByteBuffer(string: "g/1")
        let whole = IndexRange(keysOf: bucket, prefix: ByteBuffer(), from: ByteBuffer(), to: nil, isReversed: false)
        let group = IndexRange(keysOf: bucket, prefix: ByteBuffer(string: "g/"), from: key, to: nil, isReversed: true)
        var next = QueryRequest(group)
        next.after = key
        next.limit = 1_000
        next.keysOnly = true
        next.reads = .all
        let rows = [QueryAnswer.Row(key: key, term: ByteBuffer(string: "t"), record: ByteBuffer(string: "record"))]
        let entries = [
            IndexEntry(position: key, sizeClass: 12), IndexEntry(position: key, sizeClass: 10, digest: 7),
            IndexEntry(position: key, record: ByteBuffer(string: "record")),
        ]
        let page = IndexPage(entries: entries, isCutOff: true)
        let complete = PartitionSet(count: 70) { $0 % 3 == 0 }
        let terms = IndexRange(
            bucket: bucket, termIndex: try? IndexName("n_bin".utf8), lower: key, upper: nil, isReversed: false)
        return [
            ("query", .request(tag: 1, timeoutMilliseconds: 1_000, .query(QueryRequest(whole)))),
            ("query-next", .request(tag: 1, timeoutMilliseconds: 1_000, .query(next))),
            ("query-terms", .request(tag: 1, timeoutMilliseconds: 1_000, .query(QueryRequest(terms)))),
            ("queried", .response(tag: 1, .queried(QueryAnswer(rows: rows, last: key)))),
            ("queried-last", .response(tag: 1, .queried(QueryAnswer(rows: [], last: nil)))),
            ("scan-index", .peer(.scanIndex(tag: 1, IndexQuestion(range: group, countMax: 60, wantsRecords: true)))),
            ("index-scanned", .peer(.indexScanned(tag: 1, IndexAnswer(page: page, complete: complete)))),
            ("index-refused", .peer(.indexScanned(tag: 1, .refused))),
        ]
    }
}
