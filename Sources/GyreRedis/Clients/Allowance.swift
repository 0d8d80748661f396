public import GyreBase
import GyreCausality
public import GyreMessages
public import NIOCore

/// An immutable snapshot of what a requester may do over any protocol: its grants, narrowed by its rules
/// (docs/internals/access.md).
public final class Allowance: Rights {
    /// The requester that has these rights.
    public let holder: Requester
    /// The grants and rules of a user. Empty for other requesters.
    public let rights: UserRights
    private let keys: [(pattern: GlobPattern, permissions: Permissions)]?
    private let channels: [GlobPattern]?
    private let commands: CommandRules
    /// The permissions that the key patterns allow on every key, regardless of its name.
    private let onAllKeys: Permissions
    private let hasDatabase: Bool
    /// The permissions that the user has on at least one database.
    private let onDatabases: Permissions
    private let maySubscribe: Bool
    /// Whether any rule restricts the grants.
    public let hasRules: Bool

    /// Compiles the rules.
    public init(_ holder: Requester, _ rights: UserRights = .removed) {
        (self.holder, self.rights) = (holder, rights)
        let keys = rights.rules.keys?.compactMap { key in
            (try? GlobPattern(key.pattern)).map { (pattern: $0, permissions: key.permissions) }
        }
        self.keys = keys
        self.onAllKeys = keys?.reduce([]) { $1.pattern.matchesAll ? $0.union($1.permissions) : $0 } ?? [.read, .write]
        self.channels = rights.rules.channels?.compactMap { try? GlobPattern($0) }
        // The owner has no grants, and the requests of a disabled user are refused before its rules are consulted.
        let commands = rights.isEnabled ? rights.commandRules : rights.rules.commands
        self.commands = CommandRules(commands)
        self.hasRules = !rights.rules.isEmpty || !commands.isEmpty
        self.hasDatabase = !rights.databases.isEmpty
        self.onDatabases = rights.onDatabases
        self.maySubscribe = self.onDatabases.contains(.read) || self.hasDatabase && self.commands.singlesOutSubscribing
    }

    public var isAdmin: Bool { self.lack(of: .everywhere(.admin)) == nil }

    /// Returns why the grants do not cover `need`, or nil if they do.
    private func lack(of need: AccessNeed) -> String? {
        switch self.holder {
        case .owner: nil
        case .user(let name): self.rights.objection(to: need, of: name) ?? self.lack(onScripts: need, of: name)
        case .unknown: need == .nothing ? nil : Requester.loginFirst
        case .removedNode:
            need == .nothing || need == .status
                ? nil : "the certificate belongs to a node that was removed from the cluster"
        }
    }

    private static func storesCode(_ bucket: ByteBuffer) -> Bool {
        bucket == ScriptStore.bucket || bucket == FunctionCatalog.bucket
    }

    /// Returns why a write to the bucket of scripts or functions is refused, or nil. All users share these buckets, so
    /// a grant on `redis:*` is not enough to write to them, although it matches their names.
    private func lack(onScripts need: AccessNeed, of name: UserName) -> String? {
        guard case .bucket(let permissions, let bucket) = need, Self.storesCode(bucket),
            permissions.contains(.write), self.rights.objection(to: .everywhere(.write), of: name) != nil
        else { return nil }
        return self.rights.objection(to: .everywhere(.admin), of: name)
    }

    /// Returns the permissions on a bucket that need no further checks for a user without ACL rules.
    public func plainPermissions(on bucket: ByteBuffer) -> Permissions {
        Self.storesCode(bucket) ? [] : self.rights.permissions(on: bucket)
    }

    private func lacks(_ what: String) -> String {
        "\(self.holder.user?.description ?? "a node") has no permissions to \(what)"
    }

    // MARK: - Keys

    /// Returns why the key patterns deny access to `key`, or to all keys if it is nil. Returns nil if they allow it.
    private func objection(to permissions: Permissions, on key: ByteBuffer?, in bucket: ByteBuffer) -> String? {
        let missing = permissions.intersection([.read, .write]).subtracting(self.onAllKeys)
        guard !missing.isEmpty else { return nil }
        if Self.concernsAllKeys(missing, on: key, in: bucket) {
            return self.lacks("access all keys, which \(BucketScope.text(of: bucket)) requires")
        }
        guard Self.isDatabase(bucket) else { return nil }
        guard let key else { return self.lacks("access all keys of a database") }
        return self.matches(key, missing) ? nil : self.lacks("access one of the keys used as arguments")
    }

    private static func isDatabase(_ bucket: ByteBuffer) -> Bool { Database.scopes.contains { $0.covers(bucket) } }

    /// Whether an internal object, or its whole bucket if `key` is nil, gives access to other keys. Such a name must
    /// not be matched against key patterns. This applies to the segments of long lists, the names of restored keys, and
    /// code that runs with the rights of its caller.
    private static func concernsAllKeys(_ permissions: Permissions, on key: ByteBuffer?, in bucket: ByteBuffer) -> Bool
    {
        if bucket.readableBytesView.elementsEqual(RestoreNoteKeys.bucket.utf8) {
            return key?.readableBytesView.starts(with: RestoreNoteKeys.prefix.utf8) ?? true
        }
        return bucket == SegmentID.bucket || Self.storesCode(bucket) && permissions.contains(.write)
    }

    private func matches(_ key: ByteBuffer, _ permissions: Permissions) -> Bool {
        var missing = permissions.subtracting(self.onAllKeys)
        for one in self.keys ?? [] where !missing.isDisjoint(with: one.permissions) && one.pattern.matches(key) {
            missing.subtract(one.permissions)
        }
        return missing.isEmpty
    }

    public func sees(_ name: ObjectName) -> Bool { !self.visible([name.key], in: name.bucket).isEmpty }

    public func mayRead(_ name: ObjectName) -> Bool {
        self.lack(of: .bucket(.read, name.bucket)) == nil
            && self.objection(to: .read, on: name.key, in: name.bucket) == nil
    }

    public func seesAll(of bucket: ByteBuffer) -> Bool {
        self.lack(of: .bucket(.list, bucket)) == nil && self.objection(to: .read, on: nil, in: bucket) == nil
    }

    /// Returns the keys among `keys` that a listing may show.
    public func visible(_ keys: [ByteBuffer], in bucket: ByteBuffer) -> [ByteBuffer] {
        guard self.lack(of: .bucket(.list, bucket)) == nil else { return [] }
        guard self.objection(to: .read, on: nil, in: bucket) != nil else { return keys }
        guard Self.isDatabase(bucket) else { return keys.filter { !Self.concernsAllKeys(.read, on: $0, in: bucket) } }
        return keys.filter { self.matches($0, .read) }
    }

    // MARK: - The native protocol and HTTP

    /// Returns why a request is refused, or nil if it is allowed. If `key` is nil, the request needs access to all
    /// keys.
    ///
    /// A request on a Redis database is checked like the equivalent Redis command, so that no rule can be evaded
    /// through another protocol.
    public func objection(to need: AccessNeed, key: ByteBuffer? = nil, isDelete: Bool = false) -> String? {
        if let reason = self.lack(of: need) { return reason }
        guard self.hasRules else { return nil }
        if case .everywhere(let permissions) = need, permissions.contains(.read) {
            return self.objectionOfRules(to: [.read, .list], on: nil, in: Database.buckets[0], isDelete: false)
        }
        guard case .bucket(let permissions, let bucket) = need else { return nil }
        return self.objectionOfRules(to: permissions, on: key, in: bucket, isDelete: isDelete)
    }

    private func objectionOfRules(
        to permissions: Permissions, on key: ByteBuffer?, in bucket: ByteBuffer, isDelete: Bool
    ) -> String? {
        guard Self.isDatabase(bucket) || Self.concernsAllKeys(permissions, on: key, in: bucket) else { return nil }
        let all: [(Permissions, String)] = [(.read, "get"), (.write, isDelete ? "del" : "set"), (.list, "scan")]
        let commands =
            permissions == [.write, .list] ? ["flushdb"] : all.filter { permissions.contains($0.0) }.map(\.1)
        if let refused = commands.first(where: { !self.commands.allows($0) }) {
            return self.lacks("run the '\(refused)' command")
        }
        return self.objection(to: permissions, on: key, in: bucket)
    }

    // MARK: - Redis

    /// Returns why a command is refused and the bucket concerned, or nil if the command is allowed.
    public func objection(
        to command: Command, _ arguments: Arguments, in database: ByteBuffer
    ) -> (reason: String, bucket: ByteBuffer?)? {
        let needs = command.needs(arguments, database: database)
        for need in needs {
            if let reason = self.lack(of: need) { return (reason, need.bucket) }
        }
        guard !command.flags.contains(.noAuth) else { return nil }
        if let refused = self.commands.refused(command, arguments) {
            return (self.lacks("run the '\(refused)' command"), needs.first?.bucket)
        }
        guard case .bucket(let permissions, let first)? = needs.first else {
            return self.objection(toKeyless: command, arguments).map { ($0, nil) }
        }
        // Otherwise `GYRE.DEL` could evade a rule that forbids deleting the keys of a database.
        if command === SiblingCommands.deleteCommand, Self.isDatabase(first), !self.commands.allows("del") {
            return (self.lacks("run the 'del' command"), first)
        }
        guard self.onAllKeys != [.read, .write] else { return nil }
        // Listings are allowed, because they omit the keys that the user may not see.
        if command.keys.isNone { return self.objection(to: permissions, on: nil, in: first).map { ($0, first) } }
        // As in Redis, a command whose keys are unknown until it runs needs read access to all keys.
        if command.flags(for: arguments).contains(.readsAnyKey),
            let reason = self.objection(to: .read, on: nil, in: first)
        {
            return (reason, first)
        }
        // A script needs only read access here, because each command that it calls is checked separately.
        let asked = if case .script = command.handler { Permissions.read } else { permissions }
        for (bucket, key) in command.places(arguments, database: database) {
            guard let reason = self.objection(to: bucket == first ? asked : .write, on: key, in: bucket) else {
                continue
            }
            return (reason, bucket)
        }
        return nil
    }

    public func refusal(of command: Command, _ arguments: Arguments, in database: ByteBuffer) -> Reply? {
        self.objection(to: command, arguments, in: database).map { self.refusal($0.reason) }
    }

    /// Returns the Redis error reply for a refusal.
    public func refusal(_ reason: String) -> Reply {
        .error(self.holder == .unknown ? "NOAUTH Authentication required." : "NOPERM \(reason)")
    }

    // MARK: - Channels

    private func objection(toKeyless command: Command, _ arguments: Arguments) -> String? {
        if command === Monitors.command {
            // `MONITOR` shows every value and every message.
            let hearsAll = self.channels?.contains(where: \.matchesAll) ?? true
            return self.objection(to: .everywhere(.read)) ?? (hearsAll ? nil : self.lacks("access all channels"))
        }
        guard command.isOfChannels || command.flags(for: arguments).contains(.needsGrant) else { return nil }
        if let name = self.holder.user, let reason = self.lack(toRun: command, arguments, of: name) { return reason }
        let isAllowed: Bool
        switch command.name {
        case "publish" where arguments.count > 1, "spublish" where arguments.count > 1:
            if Notifications.isNotificationChannel(arguments[1]) {
                return "clients cannot publish on keyspace notification channels"
            }
            isAllowed = self.allows(channel: arguments[1])
        case "subscribe", "ssubscribe": isAllowed = arguments.from(1).allSatisfy { self.hears(nil, on: $0) }
        case "psubscribe":
            // This check only reports a useless subscription early. Each message is checked again on delivery.
            let patterns = self.rights.rules.channels ?? []
            isAllowed = arguments.from(1).allSatisfy { patterns.contains($0) || self.allows(channel: $0) }
        default: isAllowed = true
        }
        return isAllowed ? nil : self.lacks("access one of the channels used as arguments")
    }

    /// Returns why the grants do not allow a command without keys, or nil if they do.
    private func lack(toRun command: Command, _ arguments: Arguments, of name: UserName) -> String? {
        guard self.hasDatabase else { return "\(name) needs a grant on a Redis database" }
        // Of the subcommands of `CONFIG`, only `SET` needs a grant.
        let key = command.name == "config" ? "config|set" : command.name
        guard let missing = self.rights.missingPermission(toRun: key, having: self.onDatabases),
            !self.commands.singlesOut(command, arguments)
        else { return nil }
        return "\(name) needs \(missing.text) permission on a Redis database, or the ACL rule +\(key)"
    }

    private func allows(channel: ByteBuffer) -> Bool { self.channels?.contains { $0.matches(channel) } ?? true }

    public func hears(_ message: ByteBuffer, on channel: ByteBuffer) -> Bool {
        self.hears(Optional(message), on: channel)
    }

    /// Whether the user may receive `message`. If that is nil, whether the user may receive any message on the channel.
    private func hears(_ message: ByteBuffer?, on channel: ByteBuffer) -> Bool {
        if self.holder == .owner { return true }
        guard self.rights.isEnabled, self.maySubscribe, self.allows(channel: channel) else { return false }
        guard Notifications.isNotificationChannel(channel) else { return true }
        guard let (bucket, key) = Notifications.subject(of: channel),
            !self.rights.permissions(on: bucket).isDisjoint(with: [.read, .list])
        else { return false }
        return (key ?? message).map { self.matches($0, .read) } ?? true
    }
}

extension Command {
    static let subscribing = ["subscribe", "psubscribe", "ssubscribe"]
    /// The commands without keys that need `read` on a database, unless a rule names them.
    static let keylessReads = Command.subscribing + ["pubsub"]
    /// The commands without keys that need `write` on a database, unless a rule names them.
    static let keylessWrites = ["publish", "spublish", "config|set"]

    /// Whether the command publishes to, subscribes to or inspects channels.
    var isOfChannels: Bool { Self.keylessReads.contains(self.name) || Self.keylessWrites.contains(self.name) }
}

extension AccessNeed {
    /// The bucket concerned, if any.
    public var bucket: ByteBuffer? { if case .bucket(_, let bucket) = self { bucket } else { nil } }
}

extension UserRights {
    /// The databases on which the user has any grant.
    var databases: [ByteBuffer] { Database.buckets.filter { !self.permissions(on: $0).isEmpty } }

    /// The command rules that are enforced. As in Redis, a user who was never given anything may run no command.
    var commandRules: [String] {
        let isBlank = self.grants.isEmpty && !self.rules.startsFromAllOrNothing
        return (isBlank ? ["-@all"] : []) + self.explicitRules.commands
    }

    /// The permission that a command without keys needs beyond `permissions`, if any.
    func missingPermission(toRun name: String, having permissions: Permissions) -> Permissions? {
        if Command.keylessReads.contains(name), !permissions.contains(.read) { return .read }
        guard Command.keylessWrites.contains(name), !permissions.contains(.write) else { return nil }
        return name == "config|set" && self.allowsEverywhere(.admin) ? nil : .write
    }
}
