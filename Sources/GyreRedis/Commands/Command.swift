import GyreBase
import GyreCausality
import GyreData
package import GyreMessages
package import NIOCore

/// One row of the command table: the only place that knows a command's name, arity, flags, keys and handler.
package final class Command: Sendable {
    /// What a command is like. The first ones are those that `COMMAND` shows.
    package struct Flags: OptionSet, Sendable {
        package let rawValue: UInt32
        /// Wraps the bits.
        package init(rawValue: UInt32) { self.rawValue = rawValue }

        static let write = Flags(rawValue: 1 << 0)
        static let readOnly = Flags(rawValue: 1 << 1)
        /// It may add data, so a full disk refuses it.
        static let denyOOM = Flags(rawValue: 1 << 2)
        static let pubSub = Flags(rawValue: 1 << 3)
        static let noScript = Flags(rawValue: 1 << 4)
        static let blocking = Flags(rawValue: 1 << 5)
        static let loading = Flags(rawValue: 1 << 6)
        static let stale = Flags(rawValue: 1 << 7)
        static let fast = Flags(rawValue: 1 << 8)
        static let noAuth = Flags(rawValue: 1 << 9)
        /// It needs no data.
        static let anytime: Flags = [.loading, .stale]

        /// A write that shows nothing of what was there, and so needs no permission to read.
        static let blind = Flags(rawValue: 1 << 10)
        /// It goes through all keys of the database.
        static let walks = Flags(rawValue: 1 << 11)
        /// And of all others.
        static let allDatabases = Flags(rawValue: 1 << 12)
        /// What it finds in its key decides which others it reads (`Transaction.missing`).
        static let readsAnyKey = Flags(rawValue: 1 << 24)
        /// It does not look at values.
        static let headOnly = Flags(rawValue: 1 << 13)
        /// It may hand something to a consumer, who then looks for what was written before it.
        static let feedsConsumers = Flags(rawValue: 1 << 14)
        /// It counts as a delete in metrics.
        static let deletes = Flags(rawValue: 1 << 15)
        /// After `MULTI` it runs at once.
        static let notQueued = Flags(rawValue: 1 << 16)
        /// After `MULTI` it is refused.
        static let noMulti = Flags(rawValue: 1 << 17)
        /// It touches keys that no lock covers, so it is refused after `WATCH`.
        static let notIsolated = Flags(rawValue: 1 << 18)
        /// A subscriber that speaks RESP2 may send it.
        static let whileSubscribed = Flags(rawValue: 1 << 19)
        /// By itself it is one command for each key, and their replies are joined.
        static let perKey = Flags(rawValue: 1 << 20)
        /// Its first argument is a subcommand.
        static let container = Flags(rawValue: 1 << 21)
        /// It concerns all users, so it needs `admin`.
        static let admin = Flags(rawValue: 1 << 22)
        /// It is about no key, and needs any grant on a database.
        static let needsGrant = Flags(rawValue: 1 << 23)
        /// It stores an argument as the value of a key, so `argumentBytesMax` does not apply.
        static let storesArgument = Flags(rawValue: 1 << 25)
    }

    /// The longest argument, other than the value of a key. Messages and list elements must fit into smaller frames.
    private static let argumentBytesMax = 16 << 20
    /// The most keys or channels of a command that cannot run key by key. Each takes far more memory than its name.
    private static let namesMax = 65_536

    /// Checks its arguments, and then reads and changes the keys of its command. It is the same alone, in `MULTI` and in a script.
    typealias DataHandler = @Sendable (Arguments, inout Transaction) throws -> Reply
    /// Work that begins when it is the command's turn in its pipeline, and hands over the reply.
    typealias Job = (_ done: @escaping (Reply) -> Void) -> Void

    enum Handler: Sendable {
        case data(DataHandler)
        /// It is about the connection. Nil where it has seen to its replies by itself.
        case client(@Sendable (Arguments, Client) throws -> Reply?)
        /// It asks the node something that is no transaction.
        case server(@Sendable (Arguments, Client) throws -> Job)
        /// A handler that pauses.
        case script(Script.Kind)
        /// Its message goes out after the writes before it.
        case publish
    }

    /// In lower case.
    package let name: String
    /// How many arguments it takes, its name included; at least as many when negative.
    let arity: Int
    let flags: Flags
    let keys: Keys
    let handler: Handler
    /// The one request without a lock that does the same as the handler, where these arguments allow one.
    let plain: (@Sendable (Arguments, ObjectName, Client) throws -> ClientRequest?)?
    /// Where arguments decide about flags: changes those of the row.
    private let refine: (@Sendable (Arguments, inout Flags) -> Void)?
    /// The subcommands that have their own rows in the statistics.
    let countedSubcommands: [Keyword]
    /// Its row in the statistics. Only the initializer of `CommandTable.all` writes it, which precedes every lookup.
    nonisolated(unsafe) package internal(set) var row = CommandRow(index: 0)

    init(
        _ name: String, arity: Int, _ flags: Flags, keys: Keys = .none,
        plain: (@Sendable (Arguments, ObjectName, Client) throws -> ClientRequest?)? = nil,
        refine: (@Sendable (Arguments, inout Flags) -> Void)? = nil, handler: Handler
    ) {
        (self.name, self.arity, self.flags, self.keys) = (name, arity, flags, keys)
        self.handler = handler.answeringHelp(of: name)
        self.plain = plain
        self.refine = refine
        self.countedSubcommands = CommandRow.subcommands(of: name).map { Keyword(ByteBuffer(substring: $0)) }
    }

    /// A command about data, whose key is its first argument unless `keys` says otherwise.
    convenience init(_ name: String, arity: Int, _ flags: Flags, keys: Keys = .first, run: @escaping DataHandler) {
        self.init(name, arity: arity, flags, keys: keys, handler: .data(run))
    }

    /// A command about the connection.
    static func client(
        _ name: String, arity: Int, _ flags: Flags, keys: Keys = .none,
        run: @escaping @Sendable (Arguments, Client) throws -> Reply?
    ) -> Command {
        Command(name, arity: arity, flags, keys: keys, handler: .client(run))
    }

    /// A command that asks the node by itself.
    static func server(
        _ name: String, arity: Int, _ flags: Flags, keys: Keys = .none,
        run: @escaping @Sendable (Arguments, Client) throws -> Job
    ) -> Command {
        Command(name, arity: arity, flags.union(.notIsolated), keys: keys, handler: .server(run))
    }

    // MARK: - What follows from the row

    /// Whether that many arguments may be right.
    func accepts(_ count: Int) -> Bool { self.arity < 0 ? count >= -self.arity : count == self.arity }

    /// Refuses an argument that the parser accepts only because it might have been the value of a key, and too many keys
    /// or channels.
    func checkLengths(of arguments: Arguments) throws(ReplyError) {
        if arguments.count > Self.namesMax, !self.flags.contains(.perKey) {
            let count = self.flags.contains(.pubSub) ? arguments.count - 1 : self.keys.positions(in: arguments).count
            guard count <= Self.namesMax else {
                throw ReplyError(limit: "TOOLARGE this command can name at most \(Self.namesMax) keys or channels")
            }
        }
        guard arguments.bytes > Self.argumentBytesMax, !self.flags.contains(.storesArgument),
            arguments.from(1).contains(where: { $0.readableBytes > Self.argumentBytesMax })
        else { return }
        throw ReplyError(
            limit: "TOOLARGE an argument of this command exceeds the limit of \(Self.argumentBytesMax) bytes")
    }

    func flags(for arguments: Arguments) -> Flags {
        var flags = self.flags
        self.refine?(arguments, &flags)
        return flags
    }

    /// Whether it waits for `EXEC` when it comes after `MULTI`.
    package var isQueued: Bool { !self.flags.contains(.notQueued) }
    /// Whether it is `FLUSHDB` or `FLUSHALL`.
    package var isFlush: Bool { self.flags.isSuperset(of: [.write, .walks]) }
    /// What a client must be allowed on its database; nil for a command that is about no key.
    package var permissions: Permissions? { self.permissions(self.flags) }
    /// The same with these arguments.
    package func permissions(for arguments: Arguments) -> Permissions? { self.permissions(self.flags(for: arguments)) }

    private func permissions(_ flags: Flags) -> Permissions? {
        if flags.contains(.walks) { return flags.contains(.write) ? [.write, .list] : .list }
        if flags.contains(.write) { return flags.contains(.blind) ? .write : [.read, .write] }
        if case .script = self.handler, !flags.contains(.readOnly) { return [.read, .write] }
        return self.keys.isNone ? nil : .read
    }

    /// What a client needs for these arguments, where `database` is the bucket that it has chosen.
    package func needs(_ arguments: Arguments, database: ByteBuffer) -> [AccessNeed] {
        let flags = self.flags(for: arguments)
        guard let permissions = self.permissions(flags) else {
            return [flags.contains(.noAuth) ? .nothing : flags.contains(.admin) ? .everywhere(.admin) : .login]
        }
        if flags.contains(.allDatabases) { return Database.buckets.map { .bucket(permissions, $0) } }
        guard self.keys.bucket != nil, self.accepts(arguments.count) else { return [.bucket(permissions, database)] }
        let buckets = self.places(arguments, database: database).map(\.bucket)
        // Of another database than its first key's a command only writes.
        return [.bucket(permissions, buckets[0])] + buckets.filter { $0 != buckets[0] }.map { .bucket(.write, $0) }
    }

    /// The keys among these arguments, each with its bucket.
    package func places(_ arguments: Arguments, database: ByteBuffer) -> [(bucket: ByteBuffer, key: ByteBuffer)] {
        guard self.accepts(arguments.count) else { return [] }
        return self.keys.slots(in: arguments).map {
            ((try? self.keys.bucket?(arguments, $0)) ?? database, arguments[max(1, $0)])
        }
    }

    /// The keys among these arguments.
    package func keys(in arguments: Arguments) -> [ByteBuffer] {
        self.accepts(arguments.count) ? self.keys.positions(in: arguments).map { arguments[$0] } : []
    }

    /// The objects that these arguments name, where `database` is the bucket that the client has chosen.
    func names(_ arguments: Arguments, in database: ByteBuffer) throws -> [ObjectName] {
        if self.keys.isFirstAlone { return [try Database.name(database, arguments[1])] }
        return try self.keys.slots(in: arguments).map { position in
            try Database.name(try self.keys.bucket?(arguments, position) ?? database, arguments[max(1, position)])
        }
    }

    /// Runs a data handler on `names`, which the transaction has read. With `allowsOOM` a full disk takes even what adds data.
    func apply(
        _ arguments: Arguments, on names: [ObjectName], in transaction: inout Transaction, allowsOOM: Bool = false
    ) -> Reply {
        guard case .data(let run) = self.handler else { preconditionFailure("\(self.name) has no data handler") }
        transaction.bind(names)
        if !allowsOOM, self.flags.contains(.denyOOM), self.flags(for: arguments).isSuperset(of: [.write, .denyOOM]) {
            transaction.noteAddition()
        }
        // A command that passes the limit fails by itself, so that others of the same write can still take something out.
        let mayPassLimit =
            !names.isEmpty && self.flags.contains(transaction.key.kind == .stream ? .write : .denyOOM)
            && transaction.key.bytes + arguments.keptBytes
                > (transaction.key.exists ? transaction.key.collectionBytesMax : Collection.bytesMax)
            && !(transaction.maySeal && transaction.key.kind == .list)
        let before = mayPassLimit ? transaction : nil
        do {
            let reply = try run(arguments, &transaction)
            guard let before, transaction.key.isTooLarge(after: before.key.bytes),
                !(transaction.maySeal && transaction.key.kind == .list)
            else { return reply }
            defer { transaction = before }
            return transaction.key.kind == .list ? .unsealed : Reply(transaction.key.sizeError)
        } catch { return Reply(thrown: error) }
    }
}

extension Command {
    /// Where the keys of a command are among its arguments.
    struct Keys: Sendable {
        /// The first, the last (negative from the end), and the step from one to the next; 0 for none.
        var first = 0
        var last = 0
        var step = 0
        /// The argument that says how many further keys follow it.
        var countAt: Int?
        /// The positions of further keys, where options decide about them.
        var found: (@Sendable (Arguments) -> [Int])?
        /// The bucket of the key at a position, where that may not be the client's database.
        var bucket: (@Sendable (Arguments, _ position: Int) throws -> ByteBuffer?)?
        /// Whether the only key is meant twice: `bucket` is asked for the position 0 too.
        var isInTwoBuckets = false

        static let none = Keys()
        static let first = Keys.at(1...1)
        static let firstTwo = Keys.at(1...2)
        static let all = Keys(first: 1, last: -1, step: 1)
        static let allButLast = Keys(first: 1, last: -2, step: 1)
        static let pairs = Keys(first: 1, last: -1, step: 2)
        /// A destination, and counted sources.
        static let firstAndCounted = Keys(first: 1, last: 1, step: 1, countAt: 2)

        static func at(_ range: ClosedRange<Int>) -> Keys {
            Keys(first: range.lowerBound, last: range.upperBound, step: 1)
        }
        static func counted(at position: Int) -> Keys { Keys(countAt: position) }

        /// The first, and one that an option may name. Where the options are wrong, the handler says so.
        static func first(and other: @escaping @Sendable (Arguments) throws -> Int?) -> Keys {
            Keys(first: 1, last: 1, step: 1, found: { arguments in (try? other(arguments)).map { [$0] } ?? [] })
        }

        func inBucket(_ bucket: @escaping @Sendable (Arguments, Int) throws -> ByteBuffer?) -> Keys {
            var keys = self
            keys.bucket = bucket
            return keys
        }

        var isMovable: Bool { self.countAt != nil || self.found != nil }
        var isNone: Bool { self.first == 0 && !self.isMovable }
        var isFirstAlone: Bool { self.first == 1 && self.last == 1 && !self.isMovable && self.bucket == nil }

        /// How many keys the argument at `countAt` announces; nil where that is no number, or more than there are.
        func counted(in arguments: Arguments) -> Int? {
            guard let position = self.countAt, let count = try? arguments.integer(position) else { return nil }
            return (0..<Int64(arguments.count - position)).contains(count) ? Int(count) : nil
        }

        /// A position for each object.
        func slots(in arguments: Arguments) -> [Int] { self.isInTwoBuckets ? [1, 0] : self.positions(in: arguments) }

        /// Keys whose count is wrong are left out: the handler says what is wrong with it.
        func positions(in arguments: Arguments) -> [Int] {
            let last = self.last < 0 ? arguments.count + self.last : min(self.last, arguments.count - 1)
            let fixed = self.first == 0 ? [] : Array(stride(from: self.first, through: last, by: self.step))
            if let found = self.found { return fixed + found(arguments) }
            guard let position = self.countAt, let count = self.counted(in: arguments) else { return fixed }
            return fixed + (position + 1..<position + 1 + count)
        }
    }
}

/// The databases of Redis clients, which are buckets.
package enum Database {
    /// How many there are.
    package static let count = 16
    /// By database.
    package static let buckets = (0..<Self.count).map { ByteBuffer(string: $0 == 0 ? "redis" : "redis:\($0)") }
    /// What grants on all of them name, and where the rules of users hold.
    static let scopes = ["redis", "redis:*"].compactMap { BucketScope(text: $0) }

    /// The object of a key.
    static func name(_ bucket: ByteBuffer, _ key: ByteBuffer) throws(ReplyError) -> ObjectName {
        do throws(ObjectNameError) { return try ObjectName(bucket: bucket, key: key) } catch {
            switch error {
            case .bucket(let bytes, let most):
                throw ReplyError("ERR a bucket name must be 1 to \(most) bytes long, not \(bytes)")
            case .key(let bytes, let most):
                throw ReplyError(limit: "ERR a key must be 1 to \(most) bytes long, not \(bytes)")
            }
        }
    }
}
