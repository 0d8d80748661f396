import GyreBase
import GyreData
import GyreMessages
import NIOCore

/// `KEYS`, `SCAN` and `DBSIZE` in a script. They reflect the keys that the transaction has created and deleted, and
/// take no locks.
extension ScriptSession {
    func list(_ command: Command, _ arguments: Arguments, in world: some ScriptWorld) throws -> Reply {
        if command.name == "scan" { return try self.scan(Listing(scan: arguments, in: self.bucket), in: world) }
        let isCount = command.name == "dbsize"
        var listing = Listing(self.bucket, pattern: isCount ? nil : try GlobPattern(arguments[1]))
        var (found, count, bytes) = ([ByteBuffer](), 0, 0)
        while true {
            let page = try self.page(of: listing, in: world)
            count += page.names.count
            // Copy the keys, because a slice would keep its whole page alive.
            for key in isCount ? [] : page.names {
                bytes += key.readableBytes + Reservation.itemBytes
                found.append(ByteBuffer(bytes: key.readableBytesView))
            }
            guard bytes <= RedisService.replyBytesMax else { return Listing.tooLarge }
            guard let next = page.next else { return isCount ? .count(count) : .bulks(found) }
            listing.request.from = next
        }
    }

    private func scan(_ listing: Listing, in world: some ScriptWorld) throws -> Reply {
        let page = try self.page(of: listing, in: world)
        guard listing.type != nil else { return Listing.reply(page.names, next: page.next) }
        let names = page.names.compactMap { try? ObjectName(bucket: self.bucket, key: $0) }
        try self.read(names, in: world)
        self.transaction.bind(names)
        let keys = names.indices.filter { listing.hasType(of: self.transaction[$0]) }.map { names[$0].key }
        return Listing.reply(keys, next: page.next)
    }

    private func page(of listing: Listing, in world: some ScriptWorld) throws -> ListedNames {
        let response = world.list(listing.request)
        guard case .listed(var page) = response else { throw ReplyError(limit: Reply.text(of: Failure(response))) }
        page.names.removeAll { (try? ObjectName(bucket: self.bucket, key: $0)).map(self.transaction.contains) ?? false }
        for place in self.transaction.keys.indices {
            let position = ListPosition(of: self.transaction.keys[place].name.token)
            guard position >= listing.request.from, page.next.map({ position < $0 }) ?? true else { continue }
            let key = self.transaction.keys[place]
            if key.exists, key.name.bucket == self.bucket { page.names.append(key.name.key) }
        }
        page.names = try listing.shown(page.names, to: self.rights)
        return page
    }
}
