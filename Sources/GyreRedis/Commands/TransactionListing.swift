import GyreBase
import GyreExecutor
import GyreMessages
import NIOCore

/// `KEYS`, `SCAN`, `DBSIZE` or `RANDOMKEY` in a script or an `EXEC`. It reflects the keys that the transaction has
/// created and deleted so far, and takes no locks. The caller performs each `Step`.
struct TransactionListing {
    enum Step {
        /// Fetch this page, and pass the response to `add`.
        case list(ListRequest)
        /// Read these keys into the transaction.
        case read([ObjectName])
        case reply(Reply)
    }

    private enum Kind: String {
        case keys, scan
        case count = "dbsize"
        case random = "randomkey"
    }

    private let kind: Kind
    private var listing: Listing
    private var found: [ByteBuffer] = []
    private var count = 0
    private var bytes = 0
    private var pages = 0
    /// The position after the latest page; nil at the end of the ring.
    private var next: ListPosition?
    /// Whether `RANDOMKEY` has continued at the start of the ring.
    private var hasWrapped = false

    init(_ command: Command, _ arguments: Arguments, in bucket: ByteBuffer, blocks: Set<Int>?) throws {
        guard let kind = Kind(rawValue: command.name) else { preconditionFailure("\(command.name) is not a listing") }
        self.kind = kind
        switch kind {
        case .keys: self.listing = Listing(bucket, pattern: try GlobPattern(arguments[1]))
        case .scan: self.listing = try Listing(scan: arguments, in: bucket)
        case .count, .random: self.listing = Listing(bucket)
        }
        if let blocks { self.listing.restrict(to: blocks) }
    }

    mutating func step(in transaction: inout Transaction) -> Step {
        guard self.pages > 0 else {
            if self.kind == .random {
                self.listing.request.from = ListPosition(of: Token(rawValue: transaction.random.next()))
                self.listing.request.limit = 128
            }
            return .list(self.listing.request)
        }
        switch self.kind {
        case .scan: return self.finishScan(in: transaction)
        case .keys: if self.next == nil { return .reply(.bulks(self.found)) }
        case .count: if self.next == nil { return .reply(.count(self.count)) }
        case .random:
            guard self.found.isEmpty, self.next != nil || !self.hasWrapped else {
                return .reply(.value(self.found.randomElement(using: &transaction.random)))
            }
            if self.next == nil { self.hasWrapped = true }
        }
        self.listing.request.from = self.next ?? .start
        return .list(self.listing.request)
    }

    private func finishScan(in transaction: Transaction) -> Step {
        guard self.listing.type != nil else { return .reply(Listing.reply(self.found, next: self.next)) }
        let names = self.found.compactMap(self.name)
        let missing = names.filter { !transaction.contains($0) }
        guard missing.isEmpty else { return .read(missing.sorted()) }
        let keys = names.filter { transaction.key(named: $0).map(self.listing.hasType) ?? false }
        return .reply(Listing.reply(keys.map(\.key), next: self.next))
    }

    /// Adds a page. The transaction's own keys replace what the owners have reported about them.
    mutating func add(_ response: ClientResponse, in transaction: Transaction, for rights: (any Rights)?) throws {
        guard case .listed(let page) = response else { throw ReplyError(limit: Reply.text(of: Failure(response))) }
        var keys = page.names.filter { !(self.name($0).map(transaction.contains) ?? false) }
        for place in transaction.keys.indices {
            let position = ListPosition(of: transaction.keys[place].name.token)
            guard position >= self.listing.request.from, page.next.map({ position < $0 }) ?? true else { continue }
            let key = transaction.keys[place]
            if key.exists, key.name.bucket == self.listing.bucket { keys.append(key.name.key) }
        }
        keys = try self.listing.shown(keys, to: rights)
        self.pages += 1
        self.next = page.next
        self.count += keys.count
        guard self.kind != .count else { return }
        // Copy the keys, because a slice would keep its whole page alive.
        for key in keys {
            self.bytes += key.readableBytes + Reservation.itemBytes
            self.found.append(ByteBuffer(bytes: key.readableBytesView))
        }
        if self.kind == .keys, self.bytes > RedisService.replyBytesMax, case .error(let text) = Listing.tooLarge {
            throw ReplyError(limit: text)
        }
    }

    /// Nil for an invalid name, which no owner lists.
    private func name(_ key: ByteBuffer) -> ObjectName? { try? ObjectName(bucket: self.listing.bucket, key: key) }
}
