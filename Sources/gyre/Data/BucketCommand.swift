import ArgumentParser
import GyreClient
import GyreMessages
import GyreReports

/// Shows and changes bucket properties, and clears buckets.
struct BucketCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "bucket",
        abstract: "Show or change bucket properties, or clear a bucket.",
        subcommands: [List.self, Show.self, Set.self, Clear.self]
    )

    /// Lists the buckets that have properties. With `--all`, it also lists those that contain keys.
    struct List: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "list",
            abstract: "List the buckets whose properties have been set.",
            discussion: """
                Buckets are created implicitly, so a bucket can contain keys without appearing in this list. Use \
                --all to include those buckets. It uses the key counts of 'gyre usage'. If they are incomplete, for \
                example because a node is down, it scans every key, and each page of the scan may take up to ten times \
                --timeout.
                """
        )

        @Flag(help: "Also list every bucket that contains keys, and add a KEYS column.") var all = false
        @OptionGroup var cluster: ClusterOptions

        func run() async throws {
            try await self.cluster.withClient { client in
                let buckets: [(bucket: Bucket, hasKeys: Bool?)] =
                    self.all
                    ? try await client.allBucketsByCounts(timeout: self.cluster.timeout.duration).map {
                        ($0.bucket, $0.hasKeys)
                    }
                    : try await client.buckets().map { ($0, nil) }
                if self.cluster.json {
                    let documents = buckets.map { JSONText.object($0.bucket.fields(hasKeys: $0.hasKeys)) }
                    return StandardStreams.writeLine(JSONText.object([("buckets", .list(documents))]).line)
                }
                let hasHomes = buckets.contains { $0.bucket.home != nil }
                let hasStrict = buckets.contains { $0.bucket.strictText != "off" }
                let headings = [self.all ? "KEYS" : nil, hasHomes ? "HOME" : nil, hasStrict ? "STRICT" : nil]
                let keys = headings.compactMap(\.self).map { TextTable.Column($0) }
                var table = TextTable(
                    [
                        .init("BUCKET"), .init("N", isNumber: true), .init("R", isNumber: true),
                        .init("W", isNumber: true), .init("PR", isNumber: true), .init("PW", isNumber: true),
                        .init("CONFLICTS"), .init("TTL", isNumber: true), .init("SLOPPY"),
                    ] + keys)
                for (bucket, hasKeys) in buckets {
                    let more = [
                        hasKeys.map { $0 ? "yes" : "no" }, hasHomes ? bucket.homeText ?? "none" : nil,
                        hasStrict ? bucket.strictText : nil,
                    ]
                    table.add([bucket.name] + bucket.texts.map(\.value) + more.compactMap(\.self))
                }
                for line in table.lines { StandardStreams.writeLine(line) }
            }
        }
    }

    struct Show: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "show",
            abstract: "Show the properties of a bucket, including those that use the default."
        )

        @Argument(help: "Name of the bucket.") var bucket: String
        @OptionGroup var cluster: ClusterOptions

        func run() async throws {
            try await self.cluster.withClient { client in
                try await client.bucket(self.bucket).write(json: self.cluster.json)
            }
        }
    }

    /// Sets the properties of one bucket.
    struct Set: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "set",
            abstract: "Set properties of a bucket for the whole cluster.",
            discussion: """
                Properties:

                r, w: replicas that must respond to a read or acknowledge a write. Use a number, \
                one, quorum, all or default. The names 'reads' and 'writes' are aliases for r and w.

                pr, pw: how many of those must be owners of the key rather than fallback nodes. The values \
                are the same as for r and w.

                conflicts: 'siblings' returns all concurrent values, and 'lww' (last write wins) \
                returns one merged value. Changing it requires --force if the bucket has keys.

                ttl: TTL for values that are written without one, such as 30s or 7d, or none.

                sloppy: whether fallback nodes may stand in for unreachable replicas (on or off).

                strict: 'on' is short for conflicts=lww sloppy=off r=quorum w=quorum.

                n: the number of replicas, which must equal the cluster's N. Change it with 'gyre replicas'.

                home: the only region that may write to the bucket, or none. Moving the home waits until the writes \
                of the old home region have been replicated.

                If the same property is changed twice concurrently, one of the changes is lost.
                """
        )

        @Argument(help: "Name of the bucket.") var bucket: String
        @Argument(help: ArgumentHelp("Properties to set, such as r=1 ttl=7d.", valueName: "property=value"))
        var assignments: [String]
        @Flag(
            help: """
                Change the conflict mode of a bucket that has keys, which can hide siblings or bring overwritten \
                values back. With home, move it without waiting for the old region's last writes.
                """)
        var force = false
        @OptionGroup var cluster: ClusterOptions

        /// The assignments other than `home` and `strict=on`.
        private var others: [String] { self.assignments.filter { !$0.hasPrefix("home=") && $0 != "strict=on" } }

        func validate() throws {
            for assignment in self.others { _ = try BucketProperty(assignment: assignment) }
            let names = self.assignments.map { String($0.prefix { $0 != "=" }) }
                .map { ["reads": "r", "writes": "w"][$0] ?? $0 }
            if let name = names.first(where: { name in names.count { $0 == name } > 1 }) {
                throw ValidationError("the property \(name) is given more than once")
            }
            guard names.count == 1 || !names.contains("home") else {
                throw ValidationError("home cannot be combined with other properties; set it in a separate command")
            }
        }

        func run() async throws {
            let properties = try self.others.map { try BucketProperty(assignment: $0) }
            let home = self.assignments.last { $0.hasPrefix("home=") }.map { String($0.dropFirst(5)) }
            try await self.cluster.withClient { client in
                guard let home else {
                    return try await client.setBucket(
                        self.bucket, properties, makesStrict: self.assignments.contains("strict=on"), force: self.force
                    ).write(json: self.cluster.json)
                }
                try await client.setHome(
                    of: self.bucket, to: ["none", "default"].contains(home) ? nil : home, force: self.force,
                    timeout: max(.seconds(60), self.cluster.timeout.duration)
                ).write(json: self.cluster.json)
            }
        }
    }

    /// Deletes all keys of one bucket.
    struct Clear: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "clear",
            abstract: "Delete all keys in a bucket.",
            discussion: """
                Deletes every key that exists when the command starts. Keys that are set after the first deletion are kept, \
                and so are the bucket's properties. A concurrent update to an existing value may be deleted together \
                with it. The command is refused while too many nodes are down or waiting for hints.

                The deletion runs on the nodes and continues if one of them fails. If the command fails or is \
                interrupted, run it again to delete the remaining keys.
                """
        )

        @Argument(help: "Name of the bucket.") var bucket: String
        @OptionGroup var clear: ClearOptions
        @OptionGroup var cluster: ClusterOptions

        func run() async throws {
            try await self.cluster.withClient { client in
                try await self.clear.run(client, self.bucket, json: self.cluster.json)
            }
        }
    }
}

extension BucketProperty {
    /// Reads `NAME=VALUE`.
    fileprivate init(assignment: String) throws {
        guard let sign = assignment.firstIndex(of: "=") else {
            throw ValidationError("expected PROPERTY=VALUE, but got '\(assignment)'")
        }
        let name = String(assignment[..<sign])
        let value = String(assignment[assignment.index(after: sign)...])
        func refuse(_ forms: String) -> ValidationError {
            ValidationError("invalid value in \(name)=\(value): expected \(forms)")
        }
        func count() throws -> ReplicaCount {
            if value == "default" { return .standard }
            guard let count = ReplicaCountText(argument: value)?.count else {
                throw refuse("a positive number, one, quorum, all or default")
            }
            return count
        }
        switch name {
        case "n":
            guard let replicas = Int(value), replicas > 0 else { throw refuse("a positive number") }
            self = .replicas(replicas)
        case "r", "reads": self = .reads(try count())
        case "w", "writes": self = .writes(try count())
        case "pr": self = .primaryReads(try count())
        case "pw": self = .primaryWrites(try count())
        case "conflicts":
            if value == "default" {
                self = .conflicts(nil)
            } else {
                guard let rule = ConflictRule(rawValue: value) else { throw refuse("siblings, lww or default") }
                self = .conflicts(rule)
            }
        case "ttl":
            if value == "none" || value == "default" {
                self = .timeToLive(nil)
            } else {
                guard let time = TimeText(argument: value) else {
                    throw refuse("a duration such as 30s or 7d, or none")
                }
                self = .timeToLive(time.duration)
            }
        case "sloppy":
            switch value {
            case "on": self = .sloppy(true)
            case "off": self = .sloppy(false)
            case "default": self = .sloppy(nil)
            default: throw refuse("on, off or default")
            }
        case "strict": throw refuse("on; to end strict mode, set sloppy=on or conflicts=siblings")
        default:
            throw ValidationError(
                "unknown bucket property '\(name)'; the properties are n, r, w, pr, pw, "
                    + "conflicts, ttl, sloppy, strict and home")
        }
    }
}

extension Bucket {
    /// Prints the bucket with one property per line, or as one JSON document.
    fileprivate func write(json: Bool) {
        if json { return StandardStreams.writeLine(JSONText.object(self.fields(hasKeys: nil)).line) }
        StandardStreams.writeLine("bucket     \(self.name)")
        for (property, value) in self.texts {
            let spaces = String(repeating: " ", count: 11 - property.count)
            let origin = property == "n" || self.ownProperties.contains(property) ? "" : "  (default)"
            StandardStreams.writeLine("\(property)\(spaces)\(value)\(origin)")
        }
        if let guarantee = self.guarantee { StandardStreams.writeLine("strict     \(guarantee.text)") }
        if let home = self.homeText { StandardStreams.writeLine("home       \(home)") }
    }

    fileprivate var homeText: String? { self.home.map { self.isHomeMoving ? "\($0) (moving)" : $0 } }

    /// The state of the strict guarantee as `gyre bucket show` prints it, without the reason.
    fileprivate var strictText: String {
        self.isStrict ? "in force" : self.guarantee?.isWaiting == true ? "waiting" : "off"
    }

    /// The properties and their human-readable values, in a fixed order.
    fileprivate var texts: [(property: String, value: String)] {
        [
            ("n", String(self.replicas)), ("r", String(self.reads)), ("w", String(self.writes)),
            ("pr", String(self.primaryReads)), ("pw", String(self.primaryWrites)),
            ("conflicts", self.conflicts.rawValue), ("ttl", self.seconds.map { "\($0.line)s" } ?? "none"),
            ("sloppy", self.isSloppy ? "on" : "off"),
        ]
    }
}
