import ArgumentParser
import FoundationEssentials
import GyreAdmin
import GyreBase
import GyreCausality
import GyreClient
import GyreExecutor
import GyreMembership
import GyreMessages
import GyreRedis
import GyreReports
import GyreSystem
import NIOCore
import Synchronization

/// Reads and writes whole keys of a cluster's Redis databases in batches, for import and export. Thread-safe.
final class RedisDatabases: Sendable {
    /// The result of reading one key.
    struct Found {
        /// The time of the read.
        let time: UInt64
        var value: RedisValue?
        var expiry: UInt64?
        var version = KeyVersion(stamp: nil, context: VersionVector())
        /// Whether the key does not exist. It is false for a hash whose fields have all expired, although `value` is
        /// nil.
        var isAbsent = true
        /// Whether this import made the latest write to the key.
        var isOwn = false
    }

    static let requestTimeout = Duration.seconds(30)

    let client: GyreClient
    let retries: ClusterRetries
    private let strictKeys: StrictKeys
    private let ids = RequestIDs()
    /// The timestamp of all writes of this import. It distinguishes them from clients' writes, and makes a concurrent
    /// client write win.
    private let date: HybridTime
    private let began = ContinuousClock.now
    /// Whether any write went unacknowledged. One replica may have stored it, and may merge it into a later value of
    /// its key.
    let hasStrayWrite = Atomic(false)

    init(_ client: GyreClient, waitsForNodes: Bool = true) async throws {
        // Fail without retries if the cluster does not respond at all.
        try await client.ask(StatusQuestion())
        let retries = ClusterRetries(waitsForNodes: waitsForNodes)
        guard case .moment(let moment) = try await retries.run({ try await client.call(.admin(.moment(after: nil))) })
        else { throw GyreError(Failure.unexpectedResponse) }
        self.retries = retries
        (self.client, self.date) = (client, moment.date)
        self.strictKeys = StrictKeys(client, timeout: Self.requestTimeout)
    }

    /// The earlier of the cluster time and the local time, in milliseconds since 1970. A single fast clock therefore
    /// cannot make a key look expired.
    var now: UInt64 {
        let passed = UInt64((.now - self.began) / .milliseconds(1))
        return min(self.date.wall.milliseconds + passed, WallTime.current.milliseconds)
    }

    func bucket(_ name: String) async throws -> Bucket {
        try await self.retries.run { try await self.client.bucket(name, timeout: Self.requestTimeout) }
    }

    func checkBucket(of database: Int) async throws {
        let name = String(buffer: Database.buckets[database])
        guard try await self.bucket(name).conflicts != .siblings else {
            throw CommandFailure(
                .usage,
                "bucket \(name) keeps siblings, but an import from Redis requires last write wins; run 'gyre "
                    + "bucket set \(name) conflicts=lww' first"
            )
        }
    }

    /// Returns the databases in which the cluster allows large collections (strict databases have higher size limits).
    func largeDatabases() async -> Set<Int> {
        let names = Database.buckets.map { String(buffer: $0) }
        let allowed = await self.client.allowingLargeCollections(names, timeout: .seconds(2))
        return Set(names.indices.filter { allowed.contains(names[$0]) })
    }

    /// Passes the keys of a database to `body`, page by page, until `body` returns false.
    func list(_ database: Int, _ body: ([SourceKey]) async throws -> Bool) async throws {
        try await self.list(bucket: String(buffer: Database.buckets[database])) {
            try await body($0.map { SourceKey(database, $0) })
        }
    }

    func list(bucket: String, _ body: ([ByteBuffer]) async throws -> Bool) async throws {
        var cursor: String?
        repeat {
            let page = try await self.retries.run {
                try await self.client.keys(bucket: bucket, cursor: cursor, timeout: Self.requestTimeout)
            }
            guard try await body(page.names) else { return }
            cursor = page.cursor
        } while cursor != nil
    }

    /// Reads the keys, and passes each result to `body` with its index. Value sizes are not known in advance, so the
    /// batch size adapts to the sizes read so far.
    func read(_ keys: [SourceKey], _ body: (Int, Found) throws -> Void) async throws {
        let names = try keys.map(Self.name)
        var long: [Int] = []
        try await self.read(names: names) { place, response, now in
            guard response != .failed(.longList) else { return long.append(place) }
            guard let found = try? self.found(KeyState(response, names[place], at: now)) else {
                throw CommandFailure(.inputOutput, "the stored value of \(keys[place].text) is corrupt")
            }
            try body(place, found)
        }
        for place in long {
            let key = try await self.retries.run {
                try await self.client.whole(names[place], at: WallTime(milliseconds: self.now))
            }
            try body(place, self.found(key))
        }
    }

    /// Like `read(names:)`, but also reads collections above 32 MiB, which a node sends only as journals. Only a
    /// segmented list is still reported as `longList`.
    func readWhole(names: [ObjectName], _ body: (Int, ClientResponse, WallTime) throws -> Void) async throws {
        try await self.read(names: names) { place, response, now in
            guard response == .failed(.longList) else { return try body(place, response, now) }
            let converted = try await self.readJournal(names[place])
            try body(place, converted, WallTime(milliseconds: self.now))
        }
    }

    private func readJournal(_ name: ObjectName) async throws -> ClientResponse {
        let response = try await self.retries.run { try await self.client.stored(name) }
        guard case .found(let record) = response, let siblings = try? Siblings(encoded: record) else { return response }
        guard siblings.versions.segments.isEmpty else { return .failed(.longList) }
        return .found(record: siblings.withoutJournals().encoded)
    }

    func read(names all: [ObjectName], _ body: (Int, ClientResponse, WallTime) async throws -> Void) async throws {
        var (start, width) = (0, 8)
        while start < all.count {
            let names = all[start...].prefix(width)
            let responses = try await self.call(names.map { .get(GetRequest(name: $0, reads: .quorum)) })
            let now = WallTime(milliseconds: self.now)
            var bytes = 1
            for response in responses {
                try await body(start, response, now)
                if case .found(let record) = response { bytes += record.readableBytes }
                start += 1
            }
            width = max(1, min(512, names.count * (4 << 20) / bytes))
        }
    }

    private func found(_ key: consuming KeyState) throws -> Found {
        Found(
            time: key.now, value: try RedisValue(&key), expiry: key.expiry, version: key.version,
            isAbsent: !key.exists && !key.isHollow,
            isOwn: key.date == self.date)
    }

    /// Returns the `LoadMode` for writing a key that has been compared with the source.
    func mode(for name: ObjectName, wasAbsent: Bool, overwrites: Bool) async throws -> LoadMode {
        let isStrict = try await self.retries.run { try await self.strictKeys.contains(name) }
        return LoadMode(isStrict: isStrict, wasAbsent: wasAbsent, overwrites: overwrites)
    }

    /// Returns the request that replaces `version`. It is safe to send the request twice.
    func write(_ name: ObjectName, _ value: RedisValue?, expiry: UInt64?, over version: KeyVersion, mode: LoadMode)
        -> ClientRequest
    {
        guard let value else { return mode.delete(name, version: version, id: self.ids.next()) }
        return self.put(name, value, expiry: expiry, over: version.context, mode: mode)
    }

    /// Stores a list that is too large for one record.
    func store(long list: Collection, _ name: ObjectName, expiry: UInt64?, over version: KeyVersion, mode: LoadMode)
        async throws
    {
        var sealing = Sealing(list)
        try await self.client.store(list: name, families: [name.token.rawValue], at: self.now) { writes in
            while case let id = SegmentID(family: name.token.rawValue, number: .random(in: 0 ... .max)),
                let value = sealing.next(as: id)
            {
                _ = try await self.call([id.put(value, self.ids.next(), writes: writes)])
            }
        } head: {
            let head = self.write(name, .collection(sealing.head), expiry: expiry, over: version, mode: mode)
            _ = try await self.call([head])
        }
    }

    /// Like `write`, but for any bucket. A bucket that keeps siblings does not support `Intent`, so the put itself
    /// carries the expiry.
    func put(
        _ name: ObjectName, _ value: RedisValue, _ metadata: VersionMetadata = .none, expiry: UInt64?,
        over context: VersionVector, mode: LoadMode, keepsSiblings: Bool = false
    ) -> ClientRequest {
        var put = PutRequest(
            id: self.ids.next(), name: name, seen: .given(context), value: ByteBuffer(), metadata: metadata,
            timeToLiveMilliseconds: PutRequest.forever)
        put.skipsClientLimits = true
        mode.apply(to: &put)
        switch value {
        case .string(let bytes): put.value = bytes
        case .collection(var members):
            members.see(context)
            put.value = members.encoded
            put.metadata = members.kind.metadata.noting(fieldsOf: members)
        }
        guard !keepsSiblings else {
            put.timeToLiveMilliseconds = expiry.map { max(1, $0 - min($0, self.now)) } ?? PutRequest.forever
            put.exactExpiry = expiry.map { WallTime(milliseconds: $0) }
            return .put(put)
        }
        if expiry != nil || !put.metadata.isEmpty { put.metadata = put.metadata.intending(Intent(expiry: expiry)) }
        put.time = self.date
        return .put(put)
    }

    /// Like `results(of:)`, but throws the first error.
    func call(_ requests: [ClientRequest]) async throws -> [ClientResponse] {
        try await self.results(of: requests).map { try $0.get() }
    }

    /// Sends all requests, and retries those that fail because a node is down or overloaded. Errors that concern one
    /// key are returned, and other errors are thrown.
    func results(of requests: [ClientRequest]) async throws -> [Result<ClientResponse, GyreError>] {
        var settled = [Result<ClientResponse, GyreError>?](repeating: nil, count: requests.count)
        try await self.retries.run {
            let open = settled.indices.filter { settled[$0] == nil }
            let results = await self.client.call(all: open.map { requests[$0] }, timeout: Self.requestTimeout).map {
                result in
                result.flatMapError { $0.isLongList ? .success(.failed(.longList)) : result }
            }
            var clusterError: GyreError?
            for (place, result) in zip(open, results) {
                if case .failure(let error) = result {
                    if error.mayHaveHappened { self.hasStrayWrite.store(true, ordering: .relaxed) }
                    guard error.concernsOneKey else {
                        clusterError = clusterError ?? error
                        continue
                    }
                }
                settled[place] = result
            }
            if let clusterError { throw clusterError }
        }
        return settled.compactMap(\.self)
    }

    static func name(_ key: SourceKey) throws -> ObjectName {
        try ObjectName(bucket: Database.buckets[key.database], key: key.key)
    }
}

extension GyreError {
    /// Whether the error is specific to one key. Retrying the request does not help, but requests for other keys may
    /// succeed.
    var concernsOneKey: Bool { [.tooLarge, .badRequest, .corrupt, .exists].contains(self.code) }
}

extension SourceKey {
    /// The key and its database, formatted for a message.
    var text: String { "\(self.word) in database \(self.database)" }

    var word: String {
        let word = KeyText(ByteBuffer(self.key.readableBytesView.prefix(200))).word
        return "'\(word)\(self.key.readableBytes > 200 ? "…" : "")'"
    }
}
