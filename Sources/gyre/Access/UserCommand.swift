import ArgumentParser
import GyreAdmin
import GyreClient
import GyreMessages
import GyreReports
import GyreSecurity

/// Shows and changes users.
struct UserCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "user",
        abstract: "Manage users and their permissions.",
        discussion: """
            A grant has the form PERMISSIONS:BUCKET. The permissions are read, write, list and admin, separated by \
            commas. BUCKET is a bucket name, a prefix followed by *, or * for all buckets. For example:

              gyre user add shop --grant read,write:carts --grant 'read:prices*'

            The grant 'admin:*' allows a user to manage cluster members, buckets, users and repairs. Users are \
            replicated to every node and stored on disk.
            """,
        subcommands: [
            Add.self, List.self, Show.self, GrantTo.self, Revoke.self, Secret.self, Enable.self, Disable.self,
            Remove.self,
        ]
    )

    struct Add: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "add", abstract: "Add a user and print the generated secret. The secret is shown only once.")
        @OptionGroup var password: PasswordOptions
        @Option(name: .customLong("grant"), help: "Permissions to grant, such as read,write:carts. Can be repeated.")
        var grants: [String] =
            []
        @Flag(help: "Do not create a secret. The user authenticates with a certificate from 'gyre certs user'.")
        var noSecret = false
        @Argument(help: "The user's name.") var name: String
        @OptionGroup var cluster: ClusterOptions

        func run() async throws {
            try await self.cluster.withClient { client in
                var changes = try self.grants.map { UserChange.grant(try parsedGrant($0)) }
                let secret = self.noSecret ? nil : try self.password.secret()
                if let secret { changes.append(.addSecret(try StoredSecret(secret))) }
                if changes.isEmpty { changes = [.enable] }
                do {
                    let report = try await client.change(self.name, changes, mustBeNew: true)
                    try report.write(json: self.cluster.json, secret: self.password.isGiven ? nil : secret)
                } catch let error as GyreError where error.code == .unavailable {
                    throw GyreError(
                        .unavailable, "cannot add a user unless more than half of the nodes are reachable",
                        try: "start the nodes that 'gyre status' reports as down")
                }
            }
        }
    }

    struct List: AsyncParsableCommand {
        static let configuration = CommandConfiguration(commandName: "list", abstract: "List all users.")
        @OptionGroup var cluster: ClusterOptions

        func run() async throws {
            try await self.cluster.withClient { client in
                let users = try await client.ask(AccessRequest.users).users
                if self.cluster.json {
                    return StandardStreams.writeLine(JSONText.object([("users", .list(users.map(\.json)))]).line)
                }
                var table = TextTable([
                    .init("USER"), .init("ENABLED"), .init("SECRETS", isNumber: true), .init("GRANTS"),
                ])
                for user in users {
                    table.add([
                        "\(user.name)", user.isEnabled ? "yes" : "no", "\(user.secretCount)",
                        (user.grants.map(\.description) + user.rules.words).joined(separator: " "),
                    ])
                }
                for line in table.lines { StandardStreams.writeLine(line) }
            }
        }
    }

    struct Show: AsyncParsableCommand {
        static let configuration = CommandConfiguration(commandName: "show", abstract: "Show one user.")
        @Argument(help: "The user's name.") var name: String
        @OptionGroup var cluster: ClusterOptions

        func run() async throws {
            try await self.cluster.withClient { client in
                guard let user = try await client.ask(AccessRequest.user(try parsedUser(self.name))).users.first else {
                    throw CommandFailure(
                        .notFound, "user \(self.name) does not exist; run 'gyre user list' to list the users")
                }
                try user.write(json: self.cluster.json)
            }
        }
    }

    struct GrantTo: AsyncParsableCommand {
        static let configuration = CommandConfiguration(commandName: "grant", abstract: "Grant permissions to a user.")
        @Argument(help: "The user's name.") var name: String
        @Argument(help: "Permissions to grant, such as read,write:carts.") var grants: [String]
        @OptionGroup var cluster: ClusterOptions

        func run() async throws {
            try await changeUser(self.cluster, self.name) { try self.grants.map { .grant(try parsedGrant($0)) } }
        }
    }

    struct Revoke: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "revoke",
            abstract: "Revoke permissions from a user.",
            discussion: "A revocation overrides any grant made to the same user concurrently on another node.")
        @Argument(help: "The user's name.") var name: String
        @Argument(help: "Permissions to revoke, such as write:carts.") var grants: [String]
        @OptionGroup var cluster: ClusterOptions

        func run() async throws {
            try await changeUser(self.cluster, self.name) { try self.grants.map { .revoke(try parsedGrant($0)) } }
        }
    }

    /// Rotates a user's secret.
    struct Secret: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "secret",
            abstract: "Rotate a user's secret.",
            discussion: """
                The old secret stays valid until you run this command again with --drop-old. Users can change their \
                own secret.
                """
        )
        @OptionGroup var password: PasswordOptions
        @Flag(help: "Invalidate the old secret instead of creating a new one.") var dropOld = false
        @Argument(help: "The user's name.") var name: String
        @OptionGroup var cluster: ClusterOptions

        func run() async throws {
            try await self.cluster.withClient { client in
                let secret = self.dropOld ? nil : try self.password.secret()
                let change = try secret.map { UserChange.addSecret(try StoredSecret($0)) } ?? .removeOldSecret
                let before = try await client.ask(AccessRequest.user(try parsedUser(self.name))).users.first
                let report = try await client.change(self.name, [change])
                try report.write(json: self.cluster.json, secret: self.password.isGiven ? nil : secret)
                if secret != nil, Int(before?.secretCount ?? 0) == UserRights.secretsMax {
                    StandardStreams.writeError(
                        "warning: the oldest secret of \(self.name) was replaced, because a user can have at most two")
                }
            }
        }
    }

    struct Enable: AsyncParsableCommand {
        static let configuration = CommandConfiguration(commandName: "enable", abstract: "Enable a disabled user.")
        @Argument(help: "The user's name.") var name: String
        func run() async throws { try await changeUser(self.cluster, self.name) { [.enable] } }
        @OptionGroup var cluster: ClusterOptions
    }

    struct Disable: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "disable", abstract: "Disable a user and close their connections.")
        @Argument(help: "The user's name.") var name: String
        func run() async throws { try await changeUser(self.cluster, self.name) { [.disable] } }
        @OptionGroup var cluster: ClusterOptions
    }

    struct Remove: AsyncParsableCommand {
        static let configuration = CommandConfiguration(commandName: "remove", abstract: "Remove a user.")
        @Argument(help: "The user's name.") var name: String
        @OptionGroup var cluster: ClusterOptions

        func run() async throws {
            try await self.cluster.withClient { client in
                _ = try await client.ask(AccessRequest.change(try parsedUser(self.name), [.remove], mustBeNew: false))
                StandardStreams.writeLine(
                    self.cluster.json ? JSONText.object([("removed", .text(self.name))]).line : "removed \(self.name)")
            }
        }
    }
}

// MARK: - Shared helpers

/// Options for supplying a password instead of generating a secret.
struct PasswordOptions: ParsableArguments {
    @Flag(help: "Prompt for a password instead of generating a secret.") var password = false
    @Option(
        help: "Read the password from this file, or from standard input if the file is '-'.", completion: .file(),
        transform: HomePath.expanded)
    var passwordFile: String?

    /// Whether the user supplies the password. Only a generated secret is printed.
    var isGiven: Bool { self.password || self.passwordFile != nil }

    /// Returns the password from the file or the prompt, or a newly generated secret.
    func secret() throws -> String {
        if let path = self.passwordFile { return try SecretInput.read(path) }
        guard self.password else { return SecretText.make() }
        return try SecretInput.prompted("New password: ", fileOption: "--password-file", twice: true)
    }
}

private func changeUser(
    _ cluster: ClusterOptions, _ name: String, _ changes: () throws -> [UserChange]
) async throws {
    try await cluster.withClient { client in try await client.change(name, try changes()).write(json: cluster.json) }
}

private func parsedUser(_ text: String) throws -> UserName {
    do throws(UserNameError) { return try UserName(text) } catch { throw CommandFailure(.usage, "\(error)") }
}

private func parsedGrant(_ text: String) throws -> Grant {
    guard let grant = Grant(text: text) else {
        throw CommandFailure(
            .usage,
            "invalid grant '\(text)'; use PERMISSIONS:BUCKET, such as read,write:carts, 'read:prices*' or 'admin:*'")
    }
    return grant
}

extension StoredSecret {
    fileprivate init(_ secret: String) throws {
        do throws(SecretError) { try self.init(hashing: secret) } catch { throw CommandFailure(.usage, "\(error)") }
    }
}

extension GyreClient {
    fileprivate func change(_ name: String, _ changes: [UserChange], mustBeNew: Bool = false) async throws -> UserReport
    {
        let report = try await self.ask(AccessRequest.change(try parsedUser(name), changes, mustBeNew: mustBeNew))
        guard let user = report.users.first else {
            throw CommandFailure(.quorumMissed, "the node sent an unexpected response")
        }
        return user
    }
}

extension UserReport {
    fileprivate var fields: [(String, JSONText)] {
        [
            ("name", .text("\(self.name)")), ("enabled", .bool(self.isEnabled)),
            ("secrets", .unsigned(UInt64(self.secretCount))), ("grants", .list(self.grants.map { .text("\($0)") })),
            ("rules", .list(self.rules.words.map { .text($0) })),
        ]
    }

    fileprivate var json: JSONText { .object(self.fields) }

    /// Prints the user. `secret` is a newly generated secret, which cannot be shown again later.
    fileprivate func write(json: Bool, secret: String? = nil) throws {
        if json {
            return StandardStreams.writeLine(
                JSONText.object(self.fields + (secret.map { [("secret", JSONText.text($0))] } ?? [])).line)
        }
        let grants = self.grants.isEmpty ? "none" : self.grants.map(\.description).joined(separator: " ")
        StandardStreams.writeLine("user     \(self.name)\(self.isEnabled ? "" : " (disabled)")")
        StandardStreams.writeLine("grants   \(grants)")
        if !self.rules.isEmpty { StandardStreams.writeLine("rules    \(self.rules.words.joined(separator: " "))") }
        if let secret { StandardStreams.writeLine("secret   \(secret)") }
    }
}
