import GyreBase
import GyreCausality
import GyreMessages
import GyreWire
import NIOCore

/// Going through the keys of a database.
extension RespSession {
    /// What a walk through all keys counts as: so much that nothing else is begun meanwhile.
    private static let walkValues = 128

    func scan(_ words: RespParser) throws(RespRefusal) -> RespStep {
        guard let number = UInt64(String(buffer: words.argument(1))), let from = ListPosition(rawValue: number) else {
            throw RespRefusal("ERR invalid cursor")
        }
        var pattern: RespPattern?
        var count: Int64 = 10
        var type: UInt64?
        for index in stride(from: 2, to: words.count, by: 2) {
            guard index + 1 < words.count else { throw .syntax }
            switch words.word(index) {
            case RespParser.packed("MATCH"): pattern = try RespPattern(checking: words.argument(index + 1))
            case RespParser.packed("COUNT"):
                count = try words.integer(index + 1)
                guard count > 0 else { throw .syntax }
            case RespParser.packed("TYPE"): type = words.word(index + 1)
            default: throw .syntax
            }
        }
        let request = ListRequest(
            bucket: self.bucket, prefix: pattern?.prefix ?? ByteBuffer(), from: from,
            limit: UInt32(min(count, Int64(ListRequest.limitMax))))
        let bucket = self.bucket
        let plan = RespPlan.list(request) { [pattern, type] page in
            guard let keys = pattern.map({ $0.filter(page.names) }) ?? page.names else {
                return .answer(Self.costlyPattern)
            }
            let next = RespAnswer.text(String(page.next?.rawValue ?? 0))
            guard let type else { return .answer(.array([next, .array(keys.map { .bulk($0) })])) }
            return Self.only(type, keys[...], in: bucket) { .answer(.array([next, .array($0)])) }
        }
        return .run(plan, .everything, .other, values: 1 + Int(request.limit) / 512)
    }

    /// Looks at one key after the other, and leaves out those of other types.
    private static func only(
        _ type: UInt64, _ keys: ArraySlice<ByteBuffer>, in bucket: ByteBuffer, found: [RespAnswer] = [],
        then: @escaping ([RespAnswer]) -> RespPlan
    ) -> RespPlan {
        guard let key = keys.first, let name = try? ObjectName(bucket: bucket, key: key) else { return then(found) }
        return .read(name, headOnly: true) { object in
            let fits = object.map { RespParser.packed($0.latest.collectionKind?.typeName ?? "string") == type } ?? false
            return self.only(
                type, keys.dropFirst(), in: bucket, found: fits ? found + [.bulk(key)] : found, then: then)
        }
    }

    func keys(_ words: RespParser) throws(RespRefusal) -> RespStep {
        let pattern = try RespPattern(checking: words.argument(1))
        var pages: [ByteBuffer] = []
        var (count, bytes) = (0, 0)
        let plan = self.walk(pattern.prefix) { names, next in
            guard let found = pattern.filter(names) else { return .answer(Self.costlyPattern) }
            // As they will be sent: each key by itself would take several times its bytes, and keep its page.
            var page = ByteBuffer()
            for key in found { RespEncoder.bulk(key, into: &page) }
            pages.append(page)
            count += found.count
            bytes += found.reduce(0) { $0 + $1.readableBytes + 16 }
            guard bytes <= RespJob.answerBytesMax else {
                return .answer(.error("TOOLARGE the keys have more than \(RespJob.answerBytesMax) bytes; use SCAN"))
            }
            return .keeping(page.capacity) { next ?? .answer(Self.array(of: count, pages)) }
        }
        return .run(plan, .everything, .other, values: Self.walkValues)
    }

    private static func array(of count: Int, _ pages: [ByteBuffer]) -> RespAnswer {
        var all = ByteBufferAllocator().buffer(capacity: pages.reduce(32) { $0 + $1.readableBytes })
        RespEncoder.array(count: count, into: &all)
        for page in pages { all.writeImmutableBuffer(page) }
        return .raw(all)
    }

    /// `RANDOMKEY`: the first key behind a place that the name of the next write decides.
    mutating func anyKey() -> RespStep {
        let place = ListPosition(of: Token(rawValue: StableHash.xxh3(self.nextID().sequence, seed: self.client)))
        let bucket = self.bucket
        func look(from position: ListPosition) -> RespPlan {
            .list(ListRequest(bucket: bucket, from: position, limit: 1)) { page in
                if let key = page.names.first { return .answer(.bulk(key)) }
                guard let next = page.next else { return position == .start ? .answer(.null) : look(from: .start) }
                return look(from: next)
            }
        }
        return .run(look(from: place), .everything, .other)
    }

    func count() -> RespStep {
        var count: Int64 = 0
        let plan = self.walk(ByteBuffer()) { names, next in
            count += Int64(names.count)
            return next ?? .answer(.integer(count))
        }
        return .run(plan, .everything, .other, values: Self.walkValues)
    }

    private static let costlyPattern = RespAnswer.error("ERR the pattern takes too long to match; use a shorter one")

    /// Goes through all keys of the database page by page; `take` gets the way to the next page, nil behind the last.
    private func walk(_ prefix: ByteBuffer, _ take: @escaping ([ByteBuffer], RespPlan?) -> RespPlan) -> RespPlan {
        let bucket = self.bucket
        func page(from position: ListPosition) -> RespPlan {
            .list(ListRequest(bucket: bucket, prefix: prefix, from: position, limit: 5_000)) { listed in
                take(listed.names, listed.next.map(page))
            }
        }
        return page(from: .start)
    }
}

extension RespPattern {
    /// The pattern that a client has sent.
    init(checking bytes: ByteBuffer) throws(RespRefusal) {
        guard let pattern = RespPattern(bytes) else {
            throw RespRefusal(limit: "ERR a pattern has at most \(Self.bytesMax) bytes, not \(bytes.readableBytes)")
        }
        self = pattern
    }
}
