import GyreBase
import GyreCausality
import GyreExecutor
public import GyreMessages
public import NIOCore

/// One row of the command table: the only place that knows a command's name, arity, flags, keys and handler.
public final class Command: Sendable {
    /// The properties of a command. `COMMAND` shows those that Redis also has.
    public struct Flags: OptionSet, Sendable {
        public let rawValue: UInt32
        public init(rawValue: UInt32) { self.rawValue = rawValue }

        static let write = Flags(rawValue: 1 << 0)
        static let readOnly = Flags(rawValue: 1 << 1)
        /// The command may add data, so a full disk refuses it.
        static let denyOOM = Flags(rawValue: 1 << 2)
        static let pubSub = Flags(rawValue: 1 << 3)
        static let noScript = Flags(rawValue: 1 << 4)
        static let blocking = Flags(rawValue: 1 << 5)
        static let loading = Flags(rawValue: 1 << 6)
        static let stale = Flags(rawValue: 1 << 7)
        static let fast = Flags(rawValue: 1 << 8)
        static let noAuth = Flags(rawValue: 1 << 9)
        /// The command needs no stored data.
        static let anytime: Flags = [.loading, .stale]

        /// A write that reveals nothing about the old value, and therefore needs no read permission.
        static let blind = Flags(rawValue: 1 << 10)
        /// The command iterates over all keys of the database.
        static let walks = Flags(rawValue: 1 << 11)
        /// The command affects all databases.
        static let allDatabases = Flags(rawValue: 1 << 12)
        /// The value of the command's key determines which other keys it reads (`Transaction.missing`).
        static let readsAnyKey = Flags(rawValue: 1 << 24)
        /// The command does not read values.
        static let headOnly = Flags(rawValue: 1 << 13)
        /// The command reads a range of the bucket that its first argument names.
        static let queries = Flags(rawValue: 1 << 14)
        /// The command counts as a delete in metrics.
        static let deletes = Flags(rawValue: 1 << 15)
        /// After `MULTI`, the command runs immediately instead of being queued.
        static let notQueued = Flags(rawValue: 1 << 16)
        /// The command is refused after `MULTI`.
        static let noMulti = Flags(rawValue: 1 << 17)
        /// The command cannot be part of a transaction, so `MULTI` accepts it only alone and without `WATCH`.
        static let notIsolated = Flags(rawValue: 1 << 18)
        /// A subscribed RESP2 client may send the command.
        static let whileSubscribed = Flags(rawValue: 1 << 19)
        /// Outside of a transaction, the command may run once for each key, and the replies are combined.
        static let perKey = Flags(rawValue: 1 << 20)
        /// The first argument is a subcommand.
        static let container = Flags(rawValue: 1 << 21)
        /// The command affects all users, so it needs `admin`.
        static let admin = Flags(rawValue: 1 << 22)
        /// The command has no keys, but needs at least one grant on a database.
        static let needsGrant = Flags(rawValue: 1 << 23)
        /// The command stores an argument as the value of a key, so `argumentBytesMax` does not apply.
        static let storesArgument = Flags(rawValue: 1 << 25)
    }

    /// The longest argument, other than the value of a key. Pub/sub messages and list elements are sent between nodes
    /// in frames whose size limit is lower than that of the frames for whole values.
    private static let argumentBytesMax = 16 << 20
    /// The maximum number of keys or channels for a command that cannot run key by key. Each key or channel needs far
    /// more memory than its name.
    private static let namesMax = 65_536

    /// Checks the arguments, and then reads and changes the command's keys. The same handler runs standalone, in
    /// `MULTI` and in a script.
    typealias DataHandler = @Sendable (Arguments, inout Transaction) throws -> Reply
    /// Work that starts when it is the command's turn in the pipeline, and passes the reply to `done`.
    typealias Job = (_ done: @escaping (Reply) -> Void) -> Void

    enum Handler: Sendable {
        case data(DataHandler)
        /// Operates on the connection. The handler returns nil if it sends its replies itself.
        case client(@Sendable (Arguments, Client) throws -> Reply?)
        /// Sends its own requests to the node, outside of a transaction.
        case server(@Sendable (Arguments, Client) throws -> Job)
        /// Runs a script asynchronously. The command's `Execution` is paused while the script runs.
        case script(Script.Kind)
        /// Publishes a message after the preceding writes have finished.
        case publish
    }

    /// The command's name in lower case.
    public let name: String
    /// The number of arguments, including the name. A negative value -n means at least n.
    let arity: Int
    let flags: Flags
    let keys: Keys
    let handler: Handler
    /// Returns one request that has the same effect as the handler and needs no lock, or nil if these arguments need
    /// the handler.
    let plain: (@Sendable (Arguments, ObjectName, Client) throws -> ClientRequest?)?
    /// Adjusts `flags` for commands whose flags depend on their arguments.
    private let refine: (@Sendable (Arguments, inout Flags) -> Void)?
    /// The subcommands that have their own rows in the statistics.
    let countedSubcommands: [Keyword]
    /// The command's row in the statistics. Only the initializer of `CommandTable.all` writes it, before any lookup.
    nonisolated(unsafe) public internal(set) var row = CommandRow(index: 0)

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

    /// Creates a data command. Its key is the first argument unless `keys` says otherwise.
    convenience init(_ name: String, arity: Int, _ flags: Flags, keys: Keys = .first, run: @escaping DataHandler) {
        self.init(name, arity: arity, flags, keys: keys, handler: .data(run))
    }

    /// Creates a command that operates on the connection.
    static func client(
        _ name: String, arity: Int, _ flags: Flags, keys: Keys = .none,
        run: @escaping @Sendable (Arguments, Client) throws -> Reply?
    ) -> Command {
        Command(name, arity: arity, flags, keys: keys, handler: .client(run))
    }

    /// Creates a command that sends its own requests to the node.
    static func server(
        _ name: String, arity: Int, _ flags: Flags, keys: Keys = .none,
        run: @escaping @Sendable (Arguments, Client) throws -> Job
    ) -> Command {
        let flags = flags.isSuperset(of: [.readOnly, .walks]) ? flags : flags.union(.notIsolated)
        return Command(name, arity: arity, flags, keys: keys, handler: .server(run))
    }

    // MARK: - Derived properties

    /// Whether the arity allows `count` arguments.
    func accepts(_ count: Int) -> Bool { self.arity < 0 ? count >= -self.arity : count == self.arity }

    /// Refuses too many keys or channels, and arguments that are too long. The parser accepts such an argument because
    /// it cannot tell whether it is the value of a key.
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

    /// Whether the command is queued for `EXEC` after `MULTI`.
    public var isQueued: Bool { !self.flags.contains(.notQueued) }
    /// Whether the command lists or counts the keys of a database.
    var isListing: Bool { self.flags.isSuperset(of: [.readOnly, .walks]) }
    /// Whether this is `FLUSHDB` or `FLUSHALL`.
    public var isFlush: Bool { self.flags.isSuperset(of: [.write, .walks]) }
    /// The permissions that a client needs on its database, or nil if the command has no keys.
    public var permissions: Permissions? { self.permissions(self.flags) }
    /// Like `permissions`, but for specific arguments.
    public func permissions(for arguments: Arguments) -> Permissions? { self.permissions(self.flags(for: arguments)) }

    private func permissions(_ flags: Flags) -> Permissions? {
        if flags.contains(.queries) { return [.read, .list] }
        if flags.contains(.walks) { return flags.contains(.write) ? [.write, .list] : .list }
        if flags.contains(.write) { return flags.contains(.blind) ? .write : [.read, .write] }
        if case .script = self.handler, !flags.contains(.readOnly) { return [.read, .write] }
        return self.keys.isNone ? nil : .read
    }

    /// Returns the access that a client needs for these arguments. `database` is the client's selected bucket.
    public func needs(_ arguments: Arguments, database: ByteBuffer) -> [AccessNeed] {
        let flags = self.flags(for: arguments)
        guard let permissions = self.permissions(flags) else {
            return [flags.contains(.noAuth) ? .nothing : flags.contains(.admin) ? .everywhere(.admin) : .login]
        }
        if flags.contains(.allDatabases) { return Database.buckets.map { .bucket(permissions, $0) } }
        if flags.contains(.queries), self.accepts(arguments.count) { return [.bucket(permissions, arguments[1])] }
        guard self.keys.bucket != nil, self.accepts(arguments.count) else { return [.bucket(permissions, database)] }
        let buckets = self.places(arguments, database: database).map(\.bucket)
        // In any database other than the first key's, a command needs only write access.
        return [.bucket(permissions, buckets[0])] + buckets.filter { $0 != buckets[0] }.map { .bucket(.write, $0) }
    }

    /// The keys among these arguments, each with its bucket.
    public func places(_ arguments: Arguments, database: ByteBuffer) -> [(bucket: ByteBuffer, key: ByteBuffer)] {
        guard self.accepts(arguments.count) else { return [] }
        return self.keys.slots(in: arguments).map {
            ((try? self.keys.bucket?(arguments, $0)) ?? database, arguments[max(1, $0)])
        }
    }

    /// The keys among these arguments.
    public func keys(in arguments: Arguments) -> [ByteBuffer] {
        self.accepts(arguments.count) ? self.keys.positions(in: arguments).map { arguments[$0] } : []
    }

    /// Returns the objects that these arguments name. `database` is the client's selected bucket.
    func names(_ arguments: Arguments, in database: ByteBuffer) throws -> [ObjectName] {
        if self.keys.isFirstAlone { return [try Database.name(database, arguments[1])] }
        return try self.keys.slots(in: arguments).map { position in
            try Database.name(try self.keys.bucket?(arguments, position) ?? database, arguments[max(1, position)])
        }
    }

    /// Runs a data handler on `names`, which the transaction has read. If `allowsOOM` is set, a full disk accepts the
    /// command even if it adds data.
    func apply(
        _ arguments: Arguments, on names: [ObjectName], in transaction: inout Transaction, allowsOOM: Bool = false
    ) -> Reply {
        guard case .data(let run) = self.handler else { preconditionFailure("\(self.name) has no data handler") }
        transaction.bind(names)
        if !allowsOOM, self.flags.contains(.denyOOM), self.flags(for: arguments).isSuperset(of: [.write, .denyOOM]) {
            transaction.noteAddition()
        }
        // Keep a copy for undoing a command that makes the key too large. Only that command then fails, and others that
        // share the write can still remove data.
        let before = !names.isEmpty && self.mayPassLimit(in: &transaction, arguments) ? transaction : nil
        do {
            let reply = try run(arguments, &transaction)
            guard let before, transaction.key.isTooLarge(after: before.key.bytes),
                !(transaction.maySeal && transaction.key.kind == .list)
            else { return reply }
            defer { transaction = before }
            return transaction.key.kind == .list ? .unsealed : Reply(transaction.key.sizeError)
        } catch { return Reply(thrown: error) }
    }

    /// Whether the command could make its first key too large.
    private func mayPassLimit(in transaction: inout Transaction, _ arguments: Arguments) -> Bool {
        let (kind, room) = transaction.measureRoom()
        guard self.flags.contains(kind == .stream ? .write : .denyOOM), !(transaction.maySeal && kind == .list) else {
            return false
        }
        return arguments.keptBytes > room
    }
}

extension Command {
    /// Where the keys of a command are among its arguments.
    struct Keys: Sendable {
        /// The positions of the first and last key, and the step between keys. A negative `last` counts from the end.
        /// All are 0 if there are no fixed keys.
        var first = 0
        var last = 0
        var step = 0
        /// The position of an argument that gives the number of keys that follow it.
        var countAt: Int?
        /// Returns the positions of additional keys that depend on options.
        var found: (@Sendable (Arguments) -> [Int])?
        /// Returns the bucket of the key at a position, if it can differ from the client's database.
        var bucket: (@Sendable (Arguments, _ position: Int) throws -> ByteBuffer?)?
        /// Whether the single key names an object in two buckets, as in `MOVE`. `bucket` is then also called for
        /// position 0.
        var isInTwoBuckets = false

        static let none = Keys()
        static let first = Keys.at(1...1)
        static let firstTwo = Keys.at(1...2)
        static let all = Keys(first: 1, last: -1, step: 1)
        static let allButLast = Keys(first: 1, last: -2, step: 1)
        static let pairs = Keys(first: 1, last: -1, step: 2)
        /// A destination key, followed by a count and that many source keys.
        static let firstAndCounted = Keys(first: 1, last: 1, step: 1, countAt: 2)

        static func at(_ range: ClosedRange<Int>) -> Keys {
            Keys(first: range.lowerBound, last: range.upperBound, step: 1)
        }
        static func counted(at position: Int) -> Keys { Keys(countAt: position) }

        /// The first argument, and a second key that an option may name. The handler reports invalid options.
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

        /// Returns the key count at `countAt`, or nil if it is not a number or exceeds the remaining arguments.
        func counted(in arguments: Arguments) -> Int? {
            guard let position = self.countAt, let count = try? arguments.integer(position) else { return nil }
            return (0..<Int64(arguments.count - position)).contains(count) ? Int(count) : nil
        }

        /// Returns one position for each object that the command names. See `isInTwoBuckets`.
        func slots(in arguments: Arguments) -> [Int] { self.isInTwoBuckets ? [1, 0] : self.positions(in: arguments) }

        /// Returns the positions of the keys. If the key count is invalid, those keys are omitted and the handler
        /// reports it.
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
public enum Database {
    public static let count = 16
    /// The bucket of each database, indexed by its number.
    public static let buckets = (0..<Self.count).map { ByteBuffer(string: $0 == 0 ? "redis" : "redis:\($0)") }
    /// The scopes that together cover all databases. The rules of users apply within them.
    static let scopes = BucketScope.redisDatabases

    /// Returns the object name of a key, or throws if the bucket or the key has an invalid length.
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
