package import GyreRedis
package import NIOCore

/// Reads keys from a running Redis server with `SCAN` and `DUMP`, without modifying it. Not thread-safe.
///
/// Every pipeline ends by requesting the server's status. The replies are used only if that status shows that the
/// server's data is complete.
package final class SourceServer: KeySource {
    private static let retryPause = Duration.milliseconds(200)

    package let address: SourceAddress
    /// Whether the server supports `PEXPIRETIME`, which was added in Redis 7.
    package private(set) var tellsExpiries = false
    /// How long the server may be unavailable; nil for no limit.
    package var timeout: () -> Duration?
    /// Called before each retry, with the reason.
    package var onWait: (SourceUnavailable) -> Void
    /// The databases in which the cluster allows large collections (strict databases have higher size limits).
    package var largeDatabases: Set<Int> = []
    /// The number of function libraries that the server has refused to list.
    package private(set) var hiddenLibraryCount = 0
    /// Nil after the connection has failed.
    private var connection: SourceConnection?
    private var isClusterNode = false
    /// The last status that showed the server to be readable.
    private var verified: SourceStatus?

    /// Waits until the server can be read. Fails immediately if the server does not accept the first connection.
    package init(_ address: SourceAddress, timeout: Duration, onWait: @escaping (SourceUnavailable) -> Void)
        async throws
    {
        self.address = address
        self.timeout = { timeout }
        self.onWait = onWait
        do {
            _ = try await self.connect()
        } catch let error as SourceUnavailable where error.cause != .connectionLost {
            onWait(error)
        }
        // A redirection to another shard also shows that the command exists.
        let reply = try await self.retrying { try await self.exchange([SourceConnection.words("PEXPIRETIME gyre")]) }
        self.tellsExpiries = !["ERR", "NOPERM"].contains(reply.replies[0].code)
    }

    package var scope: SourceScope { SourceScope(database: self.address.database, shard: self.verified?.shard) }

    /// Waits until the server is readable, and returns its status.
    package func status() async throws -> SourceStatus {
        try await self.retrying { try await self.exchange([]).status }
    }

    /// Like `status`, but also waits until the server is known to have all writes up to now.
    package func currentStatus() async throws -> SourceStatus {
        let earlier = try await self.status()
        return try await self.retrying {
            let status = try await self.exchange([]).status
            guard status.isCurrent(after: earlier) else {
                throw SourceUnavailable(
                    .temporary,
                    "\(self.address) is a replica, and its primary has not yet pinged it "
                        + "to confirm that it is up to date"
                )
            }
            return status
        }
    }

    /// Runs `body`, and retries it while the server is unavailable.
    package func retrying<Value>(_ body: () async throws -> Value) async throws -> Value {
        var outageStart: ContinuousClock.Instant?
        while true {
            do {
                // A status request is cheaper than `body`, and detects a restart before `body` runs.
                if outageStart != nil { _ = try await self.exchange([]) }
                return try await body()
            } catch let error as SourceUnavailable {
                // Time that the server spends loading its data does not count toward the timeout, because loading
                // always ends.
                let start = error.cause == .loading ? .now : outageStart ?? .now
                outageStart = start
                if let timeout = self.timeout(), .now - start >= timeout {
                    throw InputError("\(error) (gave up after \(timeout.components.seconds) s; see --source-timeout)")
                }
                self.onWait(error)
                try await Task.sleep(for: Self.retryPause)
            }
        }
    }

    private func connect() async throws -> SourceConnection {
        if let connection = self.connection { return connection }
        let connection = try await SourceConnection(self.address)
        let status = try await connection.status()
        if let verified = self.verified, verified.runID == nil || verified.runID != status.runID {
            throw InputError("\(self.address) \(SourceStatus.Discontinuity.restarted)")
        }
        if status.isClusterNode {
            // A replica redirects all reads without READONLY, and a primary may become a replica in a failover.
            _ = try await connection.ask("READONLY")
        }
        if status.isGyreInClusterMode {
            let reply = try await connection.ask("GYRE.STANDALONE")
            if case .error = reply { throw self.refusal("GYRE.STANDALONE", reply) }
        }
        self.isClusterNode = status.isClusterNode
        self.connection = connection
        return connection
    }

    /// Sends a pipeline without retries, and checks the server's status after it.
    private func exchange(_ commands: [[ByteBuffer]]) async throws -> (replies: [Reply], status: SourceStatus) {
        let connection = try await self.connect()
        let questions = self.isClusterNode ? ["INFO", "CLUSTER INFO", "CLUSTER NODES"] : ["INFO"]
        let replies: [Reply]
        do {
            replies = try await connection.exchange(commands + questions.map(SourceConnection.words))
        } catch {
            self.connection = nil
            throw error
        }
        let texts = try zip(questions, replies.dropFirst(commands.count)).map { try connection.text(of: $1, to: $0) }
        var status = SourceStatus(info: texts[0])
        if self.isClusterNode {
            guard let shard = ClusterShard(nodes: texts[2]) else { throw self.refusal("CLUSTER NODES", .null) }
            status.add(clusterInfo: texts[1], shard: shard)
        }
        if let discontinuity = self.verified.flatMap({ status.discontinuity(since: $0) }) {
            throw InputError("\(self.address) \(discontinuity)")
        }
        if let obstacle = status.obstacle {
            throw SourceUnavailable(obstacle == .loading ? .loading : .temporary, "\(self.address) \(obstacle)")
        }
        self.verified = status
        return (Array(replies.prefix(commands.count)), status)
    }

    private func refusal(_ command: String, _ reply: Reply) -> InputError {
        SourceConnection.refusal(of: command, reply, by: self.address)
    }

    /// Repeats the pipeline until none of its replies is a temporary error.
    private func ask(_ commands: [[ByteBuffer]]) async throws -> [Reply] {
        try await self.retrying {
            let replies = try await self.exchange(commands).replies
            for reply in replies { try SourceUnavailable.check(reply, from: self.address) }
            return replies
        }
    }

    /// Sends the commands to `database`. Returns nil if the server has no such database.
    private func ask(_ commands: [[ByteBuffer]], in database: Int) async throws -> [Reply]? {
        let replies = try await self.ask([SourceConnection.words("SELECT \(database)")] + commands)
        // Ignore a failed `SELECT 0`, because a server with only one database may refuse every `SELECT`.
        guard case .error(let text) = replies[0], database > 0 || !["ERR", "NOPERM"].contains(replies[0].code) else {
            return Array(replies.dropFirst())
        }
        guard text.contains("out of range") else { throw self.refusal("SELECT", replies[0]) }
        return nil
    }

    /// Throws if the key's hash slot belongs to another shard. The server is then receiving the key in a slot
    /// migration, which the status of a Redis replica does not show.
    package func checkOwnership(of key: SourceKey) throws {
        guard self.verified?.shard?.serves(key.key) == false else { return }
        let name = String(decoding: key.key.readableBytesView.prefix(200), as: UTF8.self).debugDescription
        throw InputError(
            "\(self.address) has the key \(name) but does not serve its hash slot; wait for "
                + "resharding to finish, then import again"
        )
    }

    package func read(_ body: ([SourceEntry]) async throws -> Void) async throws -> [ByteBuffer] {
        let used = try await self.status().databases
        for database in self.address.database.map({ [$0] }) ?? used {
            var cursor = "0"
            repeat {
                let scan = SourceConnection.words("SCAN \(cursor) COUNT \(BatchLimit.keys)")
                let reply = try await self.ask([scan], in: database)?[0] ?? .error("there is no database \(database)")
                guard case .array(let page) = reply, page.count == 2, case .bulk(let next) = page[0] else {
                    throw self.refusal("SCAN", reply)
                }
                let keys = page[1].strings.map { SourceKey(database, $0) }
                for key in keys { try self.checkOwnership(of: key) }
                try await self.read(keys, body)
                cursor = String(buffer: next)
            } while cursor != "0"
        }
        return try await self.libraries()
    }

    /// Returns the source code of the server's function libraries.
    package func libraries() async throws -> [ByteBuffer] {
        let replies = try await self.ask(["FUNCTION LIST WITHCODE", "INFO memory"].map(SourceConnection.words))
        guard case .array(let libraries) = replies[0] else {
            if case .bulk(let info) = replies[1] {
                let count = String(buffer: info).split(separator: "number_of_libraries:").dropFirst().first
                self.hiddenLibraryCount = count.flatMap { Int($0.prefix(while: \.isNumber)) } ?? 0
            }
            return []
        }
        return libraries.compactMap(\.strings.last)
    }

    /// Reads the current values of these keys. Keys outside `scope` are skipped.
    package func read(_ keys: [SourceKey], _ body: ([SourceEntry]) async throws -> Void) async throws {
        let usage = SourceConnection.words("MEMORY USAGE")
        let scope = self.scope
        for (database, all) in Dictionary(grouping: keys.filter { scope.contains($0) }, by: \.database) {
            for start in stride(from: 0, to: all.count, by: BatchLimit.keys) {
                // The server buffers the replies of a pipeline in memory, so large keys are read a few at a time.
                let keys = all[start...].prefix(BatchLimit.keys)
                guard let sizes = try await self.ask(keys.map { usage + [$0.key] }, in: database) else { break }
                var (batch, bytes) = ([SourceKey](), 0)
                for (place, size) in zip(keys.indices, sizes) {
                    batch.append(keys[place])
                    if case .integer(let size) = size { bytes += Int(UInt32(clamping: size)) }
                    if size.code != nil { bytes += BatchLimit.bytes / 64 }
                    guard bytes >= BatchLimit.bytes || place == keys.indices.last else { continue }
                    try await body(try await self.dump(batch, in: database))
                    (batch, bytes) = ([], 0)
                }
            }
        }
    }

    private func dump(_ keys: [SourceKey], in database: Int) async throws -> [SourceEntry] {
        let names = SourceConnection.words(self.tellsExpiries ? "DUMP PEXPIRETIME" : "DUMP PTTL TIME")
        let commands = keys.flatMap { key in names.enumerated().map { $0 < 2 ? [$1, key.key] : [$1] } }
        guard let replies = try await self.ask(commands, in: database) else { return [] }
        return keys.enumerated().map { place, key in
            let keyReplies = Array(replies[(place * names.count)...].prefix(names.count))
            do {
                return try self.entry(key, replies: keyReplies, to: names)
            } catch {
                return SourceEntry(key, unreadable: "\(error)")
            }
        }
    }

    private func entry(_ key: SourceKey, replies: [Reply], to names: [ByteBuffer]) throws -> SourceEntry {
        func refusal(_ index: Int) -> InputError { self.refusal(String(buffer: names[index]), replies[index]) }
        guard case .integer(let time) = replies[1] else { throw refusal(1) }
        var expiry = UInt64(exactly: time)
        if !self.tellsExpiries, let left = expiry {
            let clock = replies[2].strings.compactMap { UInt32(String(buffer: $0)) }
            guard clock.count == 2 else { throw refusal(2) }
            expiry = left + UInt64(clock[0]) * 1_000 + UInt64(clock[1] / 1_000)
        }
        return try SourceEntry(key, expiry: expiry) {
            if replies[0] == .null || time == -2 { return nil }
            // The code comes from `ReplyParser` for an oversized reply, or from a Gyre source for a long list.
            if replies[0].code == ReplyParser.tooLarge.code { throw Unsupported.tooLarge }
            guard case .bulk(let payload) = replies[0] else { throw refusal(0) }
            return try RedisValue(payload: payload, mayBeLarge: self.largeDatabases.contains(key.database))
        }
    }
}

extension Reply {
    /// The bulk strings among the elements of an array reply.
    package var strings: [ByteBuffer] {
        guard case .array(let all) = self else { return [] }
        return all.compactMap { if case .bulk(let bytes) = $0 { bytes } else { nil } }
    }
}
