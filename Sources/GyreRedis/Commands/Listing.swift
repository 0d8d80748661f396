import GyreBase
import GyreExecutor
import GyreMessages
import NIOCore

/// The parameters of a key listing by a client or a script.
struct Listing {
    static let tooLarge = Reply.error(
        "TOOLARGE the matching key names exceed the reply limit of \(RedisService.replyBytesMax) bytes; use SCAN")

    let bucket: ByteBuffer
    /// The request for the next page.
    var request: ListRequest
    /// The `TYPE` of a `SCAN`.
    private(set) var type: Keyword?
    /// If set, only the keys of these blocks of the `SlotMap` are listed.
    var blocks: Set<Int>?
    /// If set, only the keys of this hash slot are listed.
    var slot: Int?
    private let pattern: GlobPattern?

    /// Lists all matching keys, in large pages.
    init(_ bucket: ByteBuffer, pattern: GlobPattern? = nil) {
        (self.bucket, self.pattern) = (bucket, pattern)
        self.request = ListRequest(bucket: bucket, prefix: pattern?.prefix ?? ByteBuffer(), limit: 5_000)
    }

    init(scan arguments: Arguments, in bucket: ByteBuffer) throws {
        guard let from = UInt64(String(buffer: arguments[1])).flatMap(ListPosition.init(rawValue:)) else {
            throw ReplyError("ERR invalid cursor")
        }
        var (pattern, count, type) = (GlobPattern?.none, Int64(10), Keyword?.none)
        for index in stride(from: 2, to: arguments.count, by: 2) {
            guard index + 1 < arguments.count else { throw ReplyError.syntax }
            switch arguments.keyword(index) {
            case "MATCH": pattern = try GlobPattern(arguments[index + 1])
            case "COUNT": count = try arguments.integer(index + 1)
            case "TYPE": type = arguments.keyword(index + 1)
            default: throw ReplyError.syntax
            }
            guard count > 0 else { throw ReplyError.syntax }
        }
        self.init(bucket, pattern: pattern)
        (self.request.from, self.request.limit) = (from, UInt32(min(count, Int64(ListRequest.limitMax))))
        self.type = type
    }

    /// Restricts a scan to `blocks`, and enlarges its pages so that they still yield about `COUNT` keys.
    mutating func restrict(to blocks: Set<Int>) {
        self.blocks = blocks
        let limit = Int(self.request.limit) * SlotMap.blockCount / max(1, blocks.count)
        self.request.limit = UInt32(min(limit, Int(ListRequest.limitMax)))
    }

    /// Returns the keys of a page that match the pattern and that the user may see.
    func shown(_ keys: [ByteBuffer], to rights: (any Rights)?) throws(ReplyError) -> [ByteBuffer] {
        var keys = keys
        if let blocks = self.blocks { keys.removeAll { !blocks.contains(SlotMap.block(of: $0)) } }
        if let slot = self.slot { keys.removeAll { ClusterShard.slot(of: $0) != slot } }
        guard let found = self.pattern.map({ $0.filter(keys) }) ?? keys else {
            throw ReplyError(limit: "ERR the pattern takes too long to match; use a shorter pattern")
        }
        guard let rights else { return found }
        return found.filter { (try? ObjectName(bucket: self.bucket, key: $0)).map(rights.sees) ?? false }
    }

    func hasType(of key: KeyState) -> Bool { key.exists && Keyword(stringLiteral: key.typeName) == self.type }

    /// Builds the reply of `SCAN`.
    static func reply(_ keys: [ByteBuffer], next: ListPosition?) -> Reply {
        .array([.text(String(next?.rawValue ?? 0)), .bulks(keys)])
    }
}
