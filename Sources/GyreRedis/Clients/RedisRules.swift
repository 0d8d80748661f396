import GyreBase
public import GyreMessages
public import NIOCore

/// Translates the modifiers of `ACL SETUSER` into grants and rules. A modifier that Gyre cannot enforce is refused,
/// because ignoring it would be a security hole.
///
/// Anything that the modifiers do not mention stays unchanged, including the user's databases. A user without any
/// database gets all of them. The result allows no more than in Redis.
public struct RedisRules {
    /// Commands of Redis and Valkey that Gyre lacks. Any other unknown name is treated as a typing error.
    private static let absent = """
        bgrewriteaof bgsave clusterscan commandlog debug failover lastsave lolwut migrate msetex \
        pfdebug pfselftest psync replconf replicaof save shutdown slaveof swapdb sync
        """.split(separator: " ")
    private static let wordsMax = 1_024
    private static let data: Permissions = [.read, .write, .list]
    /// The commands that need `list`.
    private static let listings = CommandTable.all.filter { $0.flags.contains(.walks) }
    private static let star = ByteBuffer(string: "*")
    private static let unknownCommand = RuleError("Unknown command or category name in ACL")

    /// The passwords to be added and removed.
    public private(set) var passwords: PasswordRules
    /// Whether `alldbs` extends the user's permissions to every database.
    private var allowsAllDatabases = false
    private var isEnabled: Bool?
    private let before: UserRights
    private var rules: UserRules
    /// The permissions that the user has on at least one database, after the modifiers so far.
    private var permissions: Permissions
    private var granted: Permissions = []
    private var revoked: Permissions = []
    private var namesKeys = false

    /// Parses the modifiers in order. `rights` is nil for a new user. `removedElsewhere` are secrets that another
    /// node has just removed, possibly for the same command.
    public init(
        _ words: [ByteBuffer], for rights: UserRights?, removedElsewhere: [StoredSecret] = []
    ) throws(ReplyError) {
        self.before = rights ?? UserRights(isEnabled: false)
        self.passwords = PasswordRules(for: self.before.secrets, removedElsewhere: removedElsewhere)
        (self.rules, self.permissions) = (self.before.rules, self.before.onDatabases)
        guard words.count <= Self.wordsMax else {
            throw ReplyError("ERR ACL SETUSER accepts at most \(Self.wordsMax) modifiers")
        }
        // As in Redis, a new user is disabled until a modifier enables it.
        if rights == nil { self.isEnabled = false }
        if rights == nil || words.contains(where: Self.allowsCommands) { self.denyEverythingIfBlank() }
        for (index, word) in words.enumerated() {
            do throws(RuleError) {
                try self.read(word)
                try self.checkLimits()
            } catch { throw error.reply(about: word, at: index + 1) }
        }
        let hadKeys = !self.before.onDatabases.isEmpty
        if self.permissions.isEmpty {
            // A user without grants cannot access keys anyway, so the rule is unnecessary.
            if self.rules.keys == [] { self.rules.keys = nil }
        } else if self.allowsAllKeys {
            self.rules.keys = nil
        } else if self.rules.keys == nil, !hadKeys {
            // In Redis, a user without a key pattern may not access any key.
            self.rules.keys = []
        }
    }

    private static func allowsCommands(_ word: ByteBuffer) -> Bool {
        word.readableBytesView.first == UInt8(ascii: "+") || Keyword(word) == "ALLCOMMANDS"
    }

    /// Gives a user that has never had access to Redis the rules of a new user in Redis.
    private mutating func denyEverythingIfBlank() {
        guard self.before.databases.isEmpty, !self.rules.startsFromAllOrNothing else { return }
        self.rules.commands = ["-@all"]
        self.rules.channels = self.rules.channels ?? []
    }

    private func checkLimits() throws(RuleError) {
        guard !self.rules.isSound else { return }
        throw RuleError(
            "a user can have at most \(UserRules.patternsMax) key patterns, "
                + "\(UserRules.patternsMax) channel patterns and \(UserRules.commandsMax) command rules, "
                + "each up to \(UserRules.bytesMax) bytes long")
    }

    private var allowsAllKeys: Bool { self.rules.keys == [.init(Self.star)] }

    private mutating func read(_ word: ByteBuffer) throws(RuleError) {
        let text = String(decoding: word.readableBytesView.prefix(UserRules.bytesMax + 4), as: UTF8.self).lowercased()
        func rest(_ count: Int) -> ByteBuffer { ByteBuffer(bytes: word.readableBytesView.dropFirst(count)) }
        switch text {
        case "on": self.isEnabled = true
        case "off": self.isEnabled = false
        case "reset":
            for word in ["off", "resetpass", "resetkeys", "-@all"] { try self.read(ByteBuffer(string: word)) }
            self.rules.channels = []
        case "resetpass": self.passwords.removeAll()
        case "alldbs": self.allowsAllDatabases = true
        case "allkeys": try self.add(.init(Self.star))
        case "resetkeys": (self.rules.keys, self.namesKeys) = ([], false)
        case "allchannels", "&*": self.rules.channels = nil
        case "resetchannels": self.rules.channels = []
        case "allcommands": try self.read(command: "+@all")
        case "nocommands": try self.read(command: "-@all")
        // There are no selectors, and `RESTORE` always validates its payload.
        case "", "clearselectors", "sanitize-payload", "skip-sanitize-payload": break
        case _ where text.utf8.starts(with: "~".utf8): try self.add(.init(rest(1)))
        case _ where text.utf8.starts(with: "%rw~".utf8) || text.utf8.starts(with: "%wr~".utf8):
            try self.add(.init(rest(4)))
        case _ where text.utf8.starts(with: "%r~".utf8): try self.add(.init(rest(3), .read))
        case _ where text.utf8.starts(with: "%w~".utf8): try self.add(.init(rest(3), .write))
        case _ where text.utf8.starts(with: "&".utf8):
            self.rules.channels = (self.rules.channels ?? []).filter { $0 != rest(1) } + [rest(1)]
        case _ where ["+", "-"].contains(text.first):
            // Accept only ASCII, so that the case-insensitive comparison cannot match more than it does in Redis.
            guard word.readableBytesView.allSatisfy({ $0 < 128 }) else { throw Self.unknownCommand }
            try self.read(command: text)
        case _ where text.utf8.first.map({ "><#!".utf8.contains($0) }) == true: try self.passwords.read(word)
        default: throw Self.unsupported(text)
        }
    }

    /// Returns the error for an unknown modifier, or for one that Gyre cannot enforce.
    private static func unsupported(_ text: String) -> RuleError {
        if text == "nopass" {
            return RuleError("a user cannot accept every password; set one with >password")
        }
        if text.hasPrefix("(") {
            return RuleError("selectors are not supported; create a separate user for each set of rules")
        }
        if text == "resetdbs" || text.hasPrefix("db=") {
            return RuleError(
                "ACL rules cannot restrict databases; first give the user a grant on each of its databases, "
                    + "as in 'gyre user add NAME --grant read:redis:2', and then omit this modifier")
        }
        return RuleError(
            "Syntax error; the supported modifiers are: on off reset resetpass >password <password #hash !hash ~keys "
                + "%R~keys %W~keys allkeys resetkeys &channels allchannels resetchannels alldbs +command -command "
                + "+command|argument +@category -@category")
    }

    /// Adds a key pattern. For a user with access to all keys, the first pattern restricts that access.
    private mutating func add(_ key: UserRules.KeyPattern) throws(RuleError) {
        defer { self.namesKeys = true }
        guard key != .init(Self.star) else {
            self.rules.keys = [key]
            return
        }
        guard !self.namesKeys || !self.allowsAllKeys else {
            throw RuleError("a key pattern after ~* would have no effect; remove either the pattern or ~*")
        }
        self.rules.keys = (self.rules.keys ?? []).filter { $0 != key && $0 != .init(Self.star) } + [key]
    }

    // MARK: - Commands

    private mutating func read(command rule: String) throws(RuleError) {
        let (allows, name) = (rule.first == "+", rule.dropFirst())
        let plain: [Substring: Permissions] = ["@all": Self.data, "@read": [.read, .list], "@write": .write]
        if self.rules.commands == self.before.rules.commands, self.permissions == self.before.onDatabases {
            self.rules.commands = self.before.explicitRules.commands
        }
        if let permissions = plain[name] { return self.read(rule, for: permissions) }
        let parent = name.prefix { $0 != "|" }
        let commands = CommandTable.all.filter { CommandRules.names(parent, $0.name) }
        let isKnown =
            name.first == "@"
            ? CommandTable.categoryNames.contains(String(name.dropFirst()))
            : commands.contains { parent == name || allows || $0.flags.contains(.container) }
                || Self.absent.contains(parent)
        // As in Redis, a first argument such as in `+select|0` can only be allowed.
        guard isKnown, name.last != "|", name.count(where: { $0 == "|" }) <= 1 else { throw Self.unknownCommand }
        if allows { self.makeRoom(for: commands) }
        // A rule that allows a command is needed only if some command is denied, or if it can replace a permission.
        let replacesPermission = commands.contains { $0.isOfChannels || $0.name == "config" }
        if !allows || !self.rules.commands.isEmpty || replacesPermission { self.appendWithCorrections(rule) }
    }

    /// Reads a rule for `@all`, `@read` or `@write`, and stores it as a rule in addition to the grants.
    private mutating func read(_ rule: String, for permissions: Permissions) {
        let allows = rule.first == "+"
        let hadAllPermissions = self.permissions == Self.data
        if allows { self.grant(permissions) } else { self.revoke(permissions) }
        guard rule.dropFirst() != "@all" else {
            self.rules.commands = allows ? [] : [rule]
            return
        }
        // Without this rule, the remaining grants could be taken for `-@all` followed by a category.
        if !allows, hadAllPermissions, !self.rules.startsFromAllOrNothing { self.rules.commands.insert("+@all", at: 0) }
        if !allows || !self.rules.commands.isEmpty { self.appendWithCorrections(rule) }
    }

    /// Appends a rule, and denies the commands that Redis would deny after this rule.
    private mutating func appendWithCorrections(_ rule: String) {
        let corrections = RedisCategories.corrections(to: rule, after: self.rules.commands)
        for rule in [rule] + corrections { self.append(rule) }
    }

    /// Grants the permissions that `commands` need, and denies the other commands that these grants would allow.
    private mutating func makeRoom(for commands: [Command]) {
        var needed = commands.reduce(into: Permissions()) { $0.formUnion($1.permissions ?? []) }
        // Pub/sub, `SCRIPT`, `FUNCTION` and `CONFIG` also need at least one grant.
        let needsAny = commands.contains { $0.isOfChannels || ["script", "function", "config"].contains($0.name) }
        if needed.isEmpty, self.permissions.isEmpty, needsAny { needed = .read }
        needed.subtract(self.permissions)
        guard !needed.isEmpty else { return }
        var brought = (needed.contains(.read) ? ["@read"] : []) + (needed.contains(.write) ? ["@write"] : [])
        if needed.contains(.list) { brought += Self.listings.map(\.name) }
        for name in brought {
            let now = CommandRules(self.rules.commands)
            guard CommandTable.all.contains(where: { now.allows($0.name) && CommandRules.names(name[...], $0.name) })
            else { continue }
            self.append("-" + name)
        }
        self.grant(needed)
    }

    private mutating func append(_ rule: String) {
        self.rules.commands = self.rules.commands.filter { $0.dropFirst() != rule.dropFirst() } + [rule]
    }

    private mutating func grant(_ permissions: Permissions) {
        self.permissions.formUnion(permissions)
        self.granted.formUnion(permissions)
        self.revoked.subtract(permissions)
    }

    private mutating func revoke(_ permissions: Permissions) {
        self.permissions.subtract(permissions)
        self.granted.subtract(permissions)
        self.revoked.formUnion(permissions)
    }

    // MARK: - Results

    /// Returns the changes that apply the modifiers to the user. See `PasswordRules.changes` for the arguments.
    public func changes(_ stored: [StoredSecret], matches: [ByteBuffer: [StoredSecret]] = [:]) throws(ReplyError)
        -> [UserChange]
    {
        var changes = try self.passwords.changes(stored, matches).changes
        if !self.revoked.isEmpty { changes += Database.scopes.map { .revoke(Grant(self.revoked, on: $0)) } }
        let permitted = Database.buckets.filter { !self.before.permissions(on: $0).isDisjoint(with: Self.data) }
        if self.allowsAllDatabases { try self.checkEqualPermissions(on: permitted) }
        let isLimited = !permitted.isEmpty && permitted.count < Database.count
        let scopes =
            !isLimited || self.allowsAllDatabases
            ? Database.scopes : permitted.compactMap { try? BucketScope.bucket(BucketName($0)) }
        let granted = isLimited && self.allowsAllDatabases ? self.permissions : self.granted
        if !granted.isEmpty { changes += scopes.map { .grant(Grant(granted, on: $0)) } }
        if self.rules != self.before.rules { changes.append(.setRules(self.rules, was: self.before.rules)) }
        if let isEnabled = self.isEnabled { changes.append(isEnabled ? .enable : .disable) }
        return changes
    }

    /// Throws if the user's permissions differ between its databases, because `alldbs` would then be ambiguous.
    private func checkEqualPermissions(on databases: [ByteBuffer]) throws(ReplyError) {
        let areEqual = databases.allSatisfy { bucket in
            let kept = self.before.permissions(on: bucket).intersection(Self.data).subtracting(self.revoked)
            return kept.union(self.granted) == self.permissions
        }
        guard !areEqual else { return }
        throw RuleError("the user's permissions differ between databases; set them in the same command, after -@all")
            .reply(naming: "'alldbs'")
    }

    /// Returns the user's rules as `ACL LIST` and `ACL GETUSER` show them.
    public static func shown(_ rights: UserRights) -> (keys: String, channels: String, commands: String) {
        let (permissions, rules) = (rights.onDatabases, rights.rules)
        var commands = rights.commandRules
        if commands.first != "-@all" {
            let stored = commands.drop { $0 == "+@all" }
            let implied = Self.limits(ofGrants: rights).filter { rule in
                !stored.contains { $0.dropFirst() == rule.dropFirst() }
            }
            commands = ["+@all"] + implied + stored
        }
        return (
            permissions.isEmpty && rules.keys == nil ? "" : rules.keyWords.joined(separator: " "),
            rights.databases.isEmpty && rules.channels == nil ? "" : rules.channelWords.joined(separator: " "),
            commands.joined(separator: " ")
        )
    }

    /// The rules that, after `+@all`, deny what the grants do not allow.
    private static func limits(ofGrants rights: UserRights) -> [String] {
        let permissions = rights.onDatabases
        var rules = (permissions.contains(.read) ? [] : ["-@read"]) + (permissions.contains(.write) ? [] : ["-@write"])
        if permissions.contains(.read) != permissions.contains(.list) {
            rules += Self.listings.map { (permissions.isSuperset(of: $0.permissions ?? []) ? "+" : "-") + $0.name }
        }
        let keyless = Command.keylessReads + Command.keylessWrites
        return rules
            + keyless.filter { rights.missingPermission(toRun: $0, having: permissions) != nil }.map { "-" + $0 }
    }
}
