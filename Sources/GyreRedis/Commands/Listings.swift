import GyreBase
import GyreData
import GyreMessages
import NIOCore

/// Going through the keys of a database.
enum Listings {
    private static let costlyPattern = Reply.error("ERR the pattern takes too long to match; use a shorter one")

    static let commands: [Command] = [
        .server("scan", arity: -2, [.readOnly, .walks], run: Self.scan),
        .server("keys", arity: 2, [.readOnly, .walks], run: Self.keys),
        .server("randomkey", arity: 1, [.readOnly, .walks]) { _, client in
            // The first key behind a place that the name of the next write decides.
            let id = client.state.nextID()
            let place = ListPosition(of: Token(rawValue: StableHash.xxh3(id.sequence, seed: id.client)))
            return { [bucket = client.state.bucket] in Self.firstKey(in: bucket, from: place, client.service, $0) }
        },
        .server("dbsize", arity: 1, [.readOnly, .fast, .walks]) { _, client in
            var count = 0
            return Self.walk(client, prefix: ByteBuffer()) { names, isLast in
                count += names.count
                return isLast ? .count(count) : nil
            }
        },
        .server("flushdb", arity: -1, [.write, .walks, .deletes]) { try Self.flush([$1.state.bucket], $0, $1) },
        .server("flushall", arity: -1, [.write, .walks, .deletes, .allDatabases]) {
            try Self.flush(Database.buckets, $0, $1)
        },
    ]

    private static func flush(_ buckets: [ByteBuffer], _ arguments: Arguments, _ client: Client) throws -> Command.Job {
        guard arguments.count <= 2 else { throw ReplyError.syntax }
        if arguments.count == 2 { _ = try arguments.isFirst(of: ("ASYNC", "SYNC"), at: 1) }
        return client.flush(buckets)
    }

    /// Asks for a page of names; a failure is the reply.
    private static func list(
        _ request: ListRequest, _ service: RedisService, _ done: @escaping (Reply) -> Void,
        then: @escaping (ListedNames) -> Void
    ) {
        service.ask(.list(request)) { if case .listed(let page) = $0 { then(page) } else { done(Reply(Failure($0))) } }
    }

    private static func firstKey(
        in bucket: ByteBuffer, from position: ListPosition, _ service: RedisService, _ done: @escaping (Reply) -> Void
    ) {
        Self.list(ListRequest(bucket: bucket, from: position, limit: 1), service, done) { page in
            guard page.names.isEmpty, page.next != nil || position != .start else {
                return done(.value(page.names.first))
            }
            Self.firstKey(in: bucket, from: page.next ?? .start, service, done)
        }
    }

    @Sendable private static func scan(_ arguments: Arguments, _ client: Client) throws -> Command.Job {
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
        let (service, bucket) = (client.service, client.state.bucket)
        let request = ListRequest(
            bucket: bucket, prefix: pattern?.prefix ?? ByteBuffer(), from: from,
            limit: UInt32(min(count, Int64(ListRequest.limitMax))))
        return { done in
            Self.list(request, service, done) { page in
                guard let keys = pattern.map({ $0.filter(page.names) }) ?? page.names else {
                    return done(Self.costlyPattern)
                }
                let next = Reply.text(String(page.next?.rawValue ?? 0))
                guard let type else { return done(.array([next, .bulks(keys)])) }
                var found: [ByteBuffer] = []
                service.readHeads(keys.compactMap { try? ObjectName(bucket: bucket, key: $0) }) { key in
                    if key.exists, Keyword(stringLiteral: key.typeName) == type { found.append(key.name.key) }
                } then: { failure in
                    done(failure ?? .array([next, .bulks(found)]))
                }
            }
        }
    }

    @Sendable private static func keys(_ arguments: Arguments, _ client: Client) throws -> Command.Job {
        let pattern = try GlobPattern(arguments[1])
        var pages: [ByteBuffer] = []
        var (count, bytes) = (0, 0)
        var reservation = Reservation(in: client.service.memory)
        return Self.walk(client, prefix: pattern.prefix) { names, isLast in
            guard let found = pattern.filter(names) else { return Self.costlyPattern }
            // As they will be sent: each key by itself would take several times its bytes, and keep its page.
            var page = ByteBuffer()
            for key in found { ReplyEncoder.bulk(key, into: &page) }
            pages.append(page)
            count += found.count
            bytes += found.reduce(0) { $0 + $1.readableBytes + 16 }
            guard bytes <= RedisService.replyBytesMax else {
                return .error("TOOLARGE the keys have more than \(RedisService.replyBytesMax) bytes; use SCAN")
            }
            guard reservation.grow(by: page.capacity) else { return .overloaded }
            guard isLast else { return nil }
            var all = ByteBufferAllocator().buffer(capacity: pages.reduce(32) { $0 + $1.readableBytes })
            ReplyEncoder.array(count: count, into: &all)
            for page in pages.takeAll() { all.writeImmutableBuffer(page) }
            reservation.bytes = 0
            return .raw(all)
        }
    }

    /// Goes through all keys of the database page by page, until `take` has the reply.
    private static func walk(
        _ client: Client, prefix: ByteBuffer, _ take: @escaping (_ names: [ByteBuffer], _ isLast: Bool) -> Reply?
    ) -> Command.Job {
        let (service, bucket) = (client.service, client.state.bucket)
        func page(from position: ListPosition, _ done: @escaping (Reply) -> Void) {
            Self.list(ListRequest(bucket: bucket, prefix: prefix, from: position, limit: 5_000), service, done) {
                listed in
                let reply = take(listed.names, listed.next == nil)
                guard reply == nil, let next = listed.next, client.isConnected else { return done(reply ?? .null) }
                page(from: next, done)
            }
        }
        return { page(from: .start, $0) }
    }
}
