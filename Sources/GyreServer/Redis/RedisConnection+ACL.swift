import GyreAdmin
import GyreBase
import GyreMessages
import GyreNode
import GyreRedis
import GyreSecurity
import Logging
import NIOCore
import Synchronization

/// The `ACL` command, which shows and changes users.
extension RedisConnection {
    /// Runs one `ACL` command. The reply may be asynchronous.
    func carryOut(acl words: [ByteBuffer]) {
        // Later commands in the pipeline may depend on a change of users, so they must wait for it.
        let isChange = words.first.map { Keyword($0) == "SETUSER" || Keyword($0) == "DELUSER" } ?? false
        let done = self.client.replyLater(pausesClient: isChange)
        do throws(ReplyError) { try self.answer(acl: words, done) } catch { done(.error(error.text)) }
    }

    private func answer(acl words: [ByteBuffer], _ done: @escaping (Reply) -> Void) throws(ReplyError) {
        let command = words.first.map { String(buffer: $0).uppercased() } ?? ""
        let table = self.shell.access
        switch (command, words.count) {
        case ("WHOAMI", 1): done(.bulk(self.access.requester.user?.bytes ?? Login.standardUser))
        case ("GENPASS", 1...2): done(.text(SecretText.make()))
        case ("CAT", 1): done(.array(CommandTable.categoryNames.map { .text($0) }))
        case ("CAT", 2):
            let name = String(buffer: words[1]).lowercased()
            guard CommandTable.categoryNames.contains(name) else {
                throw ReplyError("ERR Unknown category '\(name.prefix(64))'")
            }
            let names = (CommandTable.all.map(\.name) + CommandTable.subcommands).filter {
                CommandTable.categories(of: $0).contains(name)
            }
            done(.array(names.map { .text($0) }))
        case ("USERS", 1):
            try self.needAdministrator("acl users")
            done(.array(table.reports.map { .bulk($0.name.bytes) }))
        case ("LIST", 1):
            try self.needAdministrator("acl list")
            done(.array(table.reports.map { .text("user \($0.name) \(Self.rules(of: table.rights(of: $0.name)))") }))
        case ("GETUSER", 2):
            try self.needAdministrator("acl getuser")
            done((try? UserName(words[1])).flatMap { table.rights(of: $0) }.map(Self.description) ?? .null)
        case ("DRYRUN", 3...): done(try self.dryRun(words))
        case ("LOG", 1...2): try self.showLog(words, done)
        case ("SETUSER", 2...): try self.setUser(words, done)
        case ("DELUSER", 2...): try self.deleteUsers(words.dropFirst(), done)
        default:
            throw ReplyError(
                "ERR unknown subcommand or wrong number of arguments for '\(command.prefix(64))'. "
                    + "For the ACL subcommands that Gyre supports, see docs/reference/redis-commands.md.")
        }
    }

    /// Throws unless the client may administer the cluster.
    func needAdministrator(_ operation: String) throws(ReplyError) {
        guard self.shell.accessMode(for: self.access.requester) == .on,
            let reason = self.access.allowance.objection(to: .everywhere(.admin))
        else { return }
        self.shell.noteDenied(reason, operation, nil, self.access, self.origin, isRefused: true)
        throw ReplyError("NOPERM \(reason)")
    }

    // MARK: - Showing users

    private static func rules(of rights: UserRights?) -> String {
        guard let rights else { return "off" }
        let (keys, channels, commands) = RedisRules.shown(rights)
        let words = [
            rights.isEnabled ? "on" : "off", keys.isEmpty ? "resetkeys" : keys,
            rights.rules.channels == nil ? "" : "resetchannels", channels, commands,
        ]
        return words.filter { !$0.isEmpty }.joined(separator: " ")
    }

    private static func description(_ rights: UserRights) -> Reply {
        let (keys, channels, commands) = RedisRules.shown(rights)
        return .map([
            (.text("flags"), .array([.text(rights.isEnabled ? "on" : "off")])),
            // The hashes of secrets are never shown.
            (.text("passwords"), .array(rights.secrets.map { _ in .text("(hidden)") })),
            (.text("commands"), .text(commands)), (.text("keys"), .text(keys)),
            (.text("channels"), .text(channels)), (.text("selectors"), .array([])),
        ])
    }

    private func dryRun(_ words: [ByteBuffer]) throws(ReplyError) -> Reply {
        try self.needAdministrator("acl dryrun")
        guard let name = try? UserName(words[1]), self.shell.access.rights(of: name) != nil else {
            throw ReplyError("ERR User '\(String(buffer: words[1]).prefix(64))' not found")
        }
        guard let command = CommandTable.find(Keyword(words[2])) else {
            throw ReplyError("ERR Command '\(String(buffer: words[2]).prefix(64))' not found")
        }
        let objection = self.shell.accessSnapshot.allowance(of: .user(name))
            .objection(to: command, Arguments(Array(words.dropFirst(2))), in: self.client.state.bucket)
        return objection.map { .text($0.reason) } ?? .ok
    }

    /// `ACL LOG [count | RESET]`. It lists only this node's recent denials. The audit log, if enabled, has the full
    /// record.
    private func showLog(_ words: [ByteBuffer], _ done: @escaping (Reply) -> Void) throws(ReplyError) {
        try self.needAdministrator("acl log")
        if words.count == 2, String(buffer: words[1]).uppercased() == "RESET" {
            self.shell.denials.removeAll()
            return done(.ok)
        }
        let most = words.count == 2 ? Int(String(buffer: words[1])) : 10
        guard let most, most >= 0 else { throw .notInteger }
        let newest = self.shell.counters.denialsLogged - 1
        let denials = self.shell.denials.suffix(most).reversed()
        done(.array(denials.enumerated().map { self.logEntry($0.element, id: newest - $0.offset) }))
    }

    private func logEntry(_ denial: Denial, id: Int) -> Reply {
        let age = self.shell.now.instant.since(denial.at).wholeMilliseconds
        let timestamp = Reply.count(Int64(clamping: self.shell.now.wall.milliseconds) - Int64(age))
        return .map([
            (.text("count"), .integer(1)), (.text("reason"), .text(denial.isLogin ? "auth" : "command")),
            (.text("context"), .text("toplevel")), (.text("object"), .text(denial.operation)),
            (.text("username"), .text(denial.user)), (.text("age-seconds"), .text("\(age / 1_000)")),
            (.text("client-info"), .text("addr=\(denial.address)")), (.text("entry-id"), .count(id)),
            (.text("timestamp-created"), timestamp), (.text("timestamp-last-updated"), timestamp),
        ])
    }

    // MARK: - Changing users

    /// The passwords of one `ACL SETUSER` after hashing. See `PasswordRules.changes`.
    private struct HashedPasswords: Sendable {
        let stored: [StoredSecret]
        let matches: [ByteBuffer: [StoredSecret]]
    }

    /// How often `ACL SETUSER` is applied if other nodes keep changing the user.
    private static let attemptsMax = 4

    /// What other nodes have just removed from a user, if this client sends its commands to every node.
    private func removalElsewhere(of name: UserName) -> RecentRemovals.Removal {
        guard self.client.state.isClusterClient else { return RecentRemovals.Removal() }
        return self.shell.accessSnapshot.recentRemovals.withLock { $0.removal(of: name, at: self.shell.now.instant) }
    }

    /// Records that this node has run a command on a user, so that another one is not taken for the same command.
    private func noteCommand(on name: UserName) {
        self.shell.accessSnapshot.recentRemovals.withLock { removals in
            removals.advance(to: self.shell.accessTable, at: self.shell.now.instant)
            removals.forget(name)
        }
    }

    private func rules(_ words: [ByteBuffer], of name: UserName) throws(ReplyError) -> RedisRules {
        try RedisRules(
            words, for: self.shell.access.rights(of: name), removedElsewhere: self.removalElsewhere(of: name).secrets)
    }

    private func setUser(_ words: [ByteBuffer], _ done: @escaping (Reply) -> Void) throws(ReplyError) {
        try self.needAdministrator("acl setuser")
        let name: UserName
        do throws(UserNameError) { name = try UserName(words[1]) } catch { throw ReplyError("ERR \(error)") }
        guard name.bytes != Login.standardUser || self.shell.access.mode != .off else {
            throw ReplyError(
                "ERR the user 'default' would protect nothing, because clients need not log in while authentication "
                    + "is off; first add an administrator and run 'gyre auth on', or run 'gyre auth audit'")
        }
        let words = Array(words.dropFirst(2))
        let (loop, board) = (self.shell.loop, self.shell.accessSnapshot)
        let passwords = try self.rules(words, of: name).passwords
        let salt = self.shell.node.clusterID.map { StoredSecret.salt(for: name, inCluster: $0.rawValue) }
        let bound = NIOLoopBound((connection: self, done: done), eventLoop: loop)
        Task {
            do throws(SecretError) {
                let hashed = HashedPasswords(
                    stored: try await board.store(passwords.added, salt: salt, existing: passwords.reusable),
                    matches: try await board.match(passwords.removed, passwords.candidates))
                loop.execute {
                    let (connection, done) = bound.value
                    connection.set(name, words, hashed, done)
                }
            } catch {
                let reply = Reply.error("ERR \(error)")
                loop.execute { bound.value.done(reply) }
            }
        }
    }

    /// Applies `ACL SETUSER` once its passwords are hashed. Users may have changed during the hashing, so this checks
    /// the client's permission and looks up the target user again.
    private func set(
        _ name: UserName, _ words: [ByteBuffer], _ hashed: HashedPasswords, attempt: Int = 1,
        _ done: @escaping (Reply) -> Void
    ) {
        let known = self.shell.access.rights(of: name)
        let changes: [UserChange]
        let replacesOldest: Bool
        do throws(ReplyError) {
            try self.needAdministrator("acl setuser")
            let rules = try self.rules(words, of: name)
            changes = try rules.changes(hashed.stored, matches: hashed.matches)
            replacesOldest = try rules.passwords.changes(hashed.stored, hashed.matches).replacesOldest
        } catch { return done(.error(error.text)) }
        func succeed() {
            self.noteCommand(on: name)
            if replacesOldest {
                self.shell.notice(
                    "ACL SETUSER replaced the oldest password, because a user can have at most two",
                    ["user": "\(name)"], level: .warning)
            }
            done(.ok)
        }
        guard !changes.isEmpty else { return succeed() }
        self.change(name, changes, isNew: known == nil) { failure in
            guard let failure else { return succeed() }
            // Another node may have run the same command while this one was writing its audit log.
            guard attempt < Self.attemptsMax, self.shell.access.rights(of: name) != known else { return done(failure) }
            self.set(name, words, hashed, attempt: attempt + 1, done)
        }
    }

    private func deleteUsers(_ words: ArraySlice<ByteBuffer>, _ done: @escaping (Reply) -> Void)
        throws(ReplyError)
    {
        try self.needAdministrator("acl deluser")
        var seen: Set<UserName> = []
        let named = words.compactMap { try? UserName($0) }.filter { seen.insert($0).inserted }
        let present = named.filter { self.shell.access.rights(of: $0) != nil }
        let repeated = named.filter { self.removalElsewhere(of: $0).isUserRemoved }
        self.delete(present[...]) { failure in
            if let failure { return done(failure) }
            for name in present + repeated { self.noteCommand(on: name) }
            done(.count(present.count + repeated.count))
        }
    }

    private func delete(_ names: ArraySlice<UserName>, deleted: Int = 0, then: @escaping (Reply?) -> Void) {
        guard let name = names.first else { return then(nil) }
        self.change(name, [.remove], isNew: false) { failure in
            // The change also fails if another node has removed the user in the meantime.
            guard let failure, self.shell.access.rights(of: name) != nil else {
                return self.delete(names.dropFirst(), deleted: deleted + 1, then: then)
            }
            guard deleted > 0, case .error(let text) = failure else { return then(failure) }
            // Reply with ERR, because other error codes, such as OVERLOADED, promise that the command had no effect.
            let progress = "deleted \(deleted) of \(deleted + names.count) users, then failed at \(name)"
            then(.error("ERR \(progress):\(text.drop { $0 != " " })"))
        }
    }

    /// Writes the change to the audit log and then asks the node to apply it. `then` receives the error, if any.
    private func change(_ name: UserName, _ changes: [UserChange], isNew: Bool, then: @escaping (Reply?) -> Void) {
        let request = AccessRequest.change(name, changes, mustBeNew: isNew)
        let shell = self.shell
        shell.record(shell.event(of: request.use, at: shell.identity.node, self.access, self.origin)) { failure in
            if let failure { return then(.error("ERR \(failure)")) }
            shell.calls.ask(.admin(.access(request)), timeout: shell.limits.respTimeout) { response in
                if case .failed(let failure) = response { return then(Reply(failure)) }
                then(nil)
            }
        }
    }
}
