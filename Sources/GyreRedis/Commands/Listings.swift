import GyreBase
import GyreExecutor
import GyreMessages
import NIOCore

/// Commands that iterate over the keys of a database.
enum Listings {
    static let commands: [Command] = [
        .server("scan", arity: -2, [.readOnly, .walks], run: Self.scan),
        .server("keys", arity: 2, [.readOnly, .walks], run: Self.keys),
        .server("randomkey", arity: 1, [.readOnly, .walks]) { _, client in
            // Return the first key after a pseudorandom position, which is derived from a new request ID.
            let id = client.state.nextID()
            var listing = Listing(client.state.bucket)
            listing.request.from = ListPosition(of: Token(rawValue: StableHash.xxh3(id.sequence, seed: id.client)))
            listing.request.limit = 1
            listing.blocks = try client.service.clusterMode.redirection(forListingBy: client)?.listedBlocks
            return { [listing, user = client.user] in Self.firstKey(of: listing, for: user, client.service, $0) }
        },
        .server("dbsize", arity: 1, [.readOnly, .fast, .walks]) { _, client in
            guard let redirection = try client.service.clusterMode.redirection(forListingBy: client) else {
                return Self.size(for: client)
            }
            return Self.size(of: redirection, for: client)
        },
        .server("flushdb", arity: -1, [.write, .walks, .deletes]) { try Self.flush([$1.state.bucket], $0, $1) },
        .server("flushall", arity: -1, [.write, .walks, .deletes, .allDatabases]) {
            try Self.flush(Database.buckets, $0, $1)
        },
    ]

    /// In cluster mode, `DBSIZE` counts the keys of the node's slots exactly if the database has at most this many keys.
    /// Keys are not stored by slot, so that requires a listing.
    private static let exactSizeMax = 10_000

    private static func flush(_ buckets: [ByteBuffer], _ arguments: Arguments, _ client: Client) throws -> Command.Job {
        guard arguments.count <= 2 else { throw ReplyError.syntax }
        if arguments.count == 2 { _ = try arguments.isFirst(of: ("ASYNC", "SYNC"), at: 1) }
        let redirection = try client.service.clusterMode.redirection(forListingBy: client)
        return client.flush(buckets, blocks: redirection?.listedBlocks)
    }

    /// Requests a page of names and passes it to `then`. On failure, the error reply goes to `done` instead.
    private static func list(
        _ listing: Listing, for user: User, _ service: RedisService, _ done: @escaping (Reply) -> Void,
        then: @escaping (ListedNames) -> Void
    ) {
        service.ask(.list(listing.request)) { response in
            guard case .listed(let page) = response else { return done(Reply(Failure(response))) }
            do {
                then(ListedNames(names: try listing.shown(page.names, to: user.rights()), next: page.next))
            } catch { done(Reply(thrown: error)) }
        }
    }

    private static func firstKey(
        of listing: Listing, hasWrapped: Bool = false, for user: User, _ service: RedisService,
        _ done: @escaping (Reply) -> Void
    ) {
        Self.list(listing, for: user, service, done) { page in
            guard page.names.isEmpty, page.next != nil || !hasWrapped else { return done(.value(page.names.first)) }
            var rest = listing
            // Increase the page size, because the user may be allowed to see only a few of many keys.
            (rest.request.from, rest.request.limit) = (page.next ?? .start, min(4 * listing.request.limit, 1_024))
            Self.firstKey(of: rest, hasWrapped: hasWrapped || page.next == nil, for: user, service, done)
        }
    }

    @Sendable private static func scan(_ arguments: Arguments, _ client: Client) throws -> Command.Job {
        var listing = try Listing(scan: arguments, in: client.state.bucket)
        let service = client.service
        let user = client.user
        let redirection = try service.clusterMode.redirection(forListingBy: client)
        if let redirection { listing.restrict(to: redirection.resumeScan(at: listing.request.from.rawValue)) }
        return { [listing] done in
            Self.list(listing, for: user, service, done) { page in
                if let next = page.next, let blocks = listing.blocks {
                    redirection?.suspendScan(at: next.rawValue, listing: blocks)
                }
                guard listing.type != nil else { return done(Listing.reply(page.names, next: page.next)) }
                var found: [ByteBuffer] = []
                service.readHeads(page.names.compactMap { try? ObjectName(bucket: listing.bucket, key: $0) }) { key in
                    if listing.hasType(of: key) { found.append(key.name.key) }
                } then: { failure in
                    done(failure ?? Listing.reply(found, next: page.next))
                }
            }
        }
    }

    @Sendable private static func keys(_ arguments: Arguments, _ client: Client) throws -> Command.Job {
        var listing = Listing(client.state.bucket, pattern: try GlobPattern(arguments[1]))
        listing.blocks = try client.service.clusterMode.redirection(forListingBy: client)?.listedBlocks
        return Self.names(in: listing, for: client)
    }

    /// Implements `CLUSTER GETKEYSINSLOT` if there is a `limit`, and otherwise `CLUSTER COUNTKEYSINSLOT`.
    static func keys(inSlot slot: Int, limit: Int?, for client: Client) throws -> Command.Job {
        let redirection = try client.service.clusterMode.redirection(forListingBy: client)
        guard redirection?.localBlocks.contains(slot / SlotMap.slotsPerBlock) ?? true, limit != 0 else {
            return { $0(limit == nil ? .integer(0) : .array([])) }
        }
        var listing = Listing(client.state.bucket)
        listing.slot = slot
        return limit.map { Self.names(in: listing, limit: $0, for: client) } ?? Self.count(listing, for: client)
    }

    private static func count(_ listing: Listing, for client: Client) -> Command.Job {
        var count = 0
        return Self.walk(listing, client, as: client.user) { names, isLast in
            count += names.count
            return isLast ? .count(count) : nil
        }
    }

    /// Replies with the first `limit` names of a listing.
    private static func names(in listing: Listing, limit: Int = .max, for client: Client) -> Command.Job {
        var pages: [ByteBuffer] = []
        var (count, bytes) = (0, 0)
        var reservation = Reservation(in: client.service.memory)
        return Self.walk(listing, client, as: client.user) { names, isLast in
            let found = names.prefix(limit - count)
            // Encode the keys now. Keeping each as a slice would cost several times its size, and keep its page alive.
            var page = ByteBuffer()
            for key in found { ReplyEncoder.bulk(key, into: &page) }
            pages.append(page)
            count += found.count
            bytes += found.reduce(0) { $0 + $1.readableBytes + 16 }
            guard bytes <= RedisService.replyBytesMax else { return Listing.tooLarge }
            guard reservation.grow(by: page.capacity) else { return .overloaded }
            guard isLast || count == limit else { return nil }
            var all = ByteBufferAllocator().buffer(capacity: pages.reduce(32) { $0 + $1.readableBytes })
            ReplyEncoder.array(count: count, into: &all)
            for page in pages.takeAll() { all.writeImmutableBuffer(page) }
            reservation.bytes = 0
            return .raw(all)
        }
    }

    /// Counts the keys of this node's slots, or estimates their number in a large database.
    private static func size(of redirection: Redirection, for client: Client) -> Command.Job {
        let size = Self.size(for: client)
        var listing = Listing(client.state.bucket)
        listing.blocks = redirection.localBlocks
        let count = Self.count(listing, for: client)
        return { done in
            size { reply in
                guard case .integer(let total) = reply, total > 0 else { return done(reply) }
                if total <= Self.exactSizeMax { count(done) } else { done(.count(redirection.share(of: Int(total)))) }
            }
        }
    }

    /// Adds up the owners' key counts, and lists the keys of the partitions for which there is no agreed count.
    private static func size(for client: Client) -> Command.Job {
        let (bucket, user) = (client.state.bucket, client.user)
        func complete(_ counted: DatabaseSize.Sum, _ done: @escaping (Reply) -> Void) {
            let sum = user.seesAll(of: bucket) ? counted : .unknown
            var (listing, count) = (Listing(bucket), sum.keys)
            guard let first = sum.next(from: .start) else { return done(.count(count)) }
            listing.request.from = first
            let job = Self.walk(listing, client, as: user, skipping: sum.next) { names, isLast in
                count += names.count { sum.lacks(Token(bucket: bucket, key: $0)) }
                return isLast ? .count(count) : nil
            }
            job(done)
        }
        return { done in
            guard user.seesAll(of: bucket) else { return complete(.unknown, done) }
            DatabaseSize.count(bucket, client.service) { complete($0, done) }
        }
    }

    /// Lists the database page by page until `take` returns a reply. `skipping` returns the position at which to
    /// continue.
    private static func walk(
        _ listing: Listing, _ client: Client, as user: User,
        skipping: @escaping (ListPosition) -> ListPosition? = { $0 },
        _ take: @escaping (_ names: [ByteBuffer], _ isLast: Bool) -> Reply?
    ) -> Command.Job {
        let service = client.service
        func page(of listing: Listing, _ done: @escaping (Reply) -> Void) {
            Self.list(listing, for: user, service, done) { listed in
                let next = listed.next.flatMap(skipping)
                let reply = take(listed.names, next == nil)
                guard reply == nil, let next, client.isConnected else { return done(reply ?? .null) }
                var rest = listing
                rest.request.from = next
                page(of: rest, done)
            }
        }
        return { page(of: listing, $0) }
    }
}
