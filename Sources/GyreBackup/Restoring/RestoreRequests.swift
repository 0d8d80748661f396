import GyreAdmin
import GyreBase
import GyreCausality
import GyreClient
import GyreMessages
import Synchronization

/// Sends the requests of a restore for individual keys and buckets. Thread-safe.
final class RestoreRequests: Sendable {
    private static let attemptsMax = 12
    private static let requestTimeout = Duration.seconds(10)

    let client: GyreClient
    private let strictKeys: StrictKeys
    private let name = UInt64.random(in: 1...(.max))
    private let sequence = Atomic<UInt64>(0)

    init(_ client: GyreClient) {
        self.client = client
        self.strictKeys = StrictKeys(client, timeout: Self.requestTimeout)
    }

    /// The timeout of a request that transfers `bytes`. It grows by one second for every 4 MiB.
    private static func timeout(forBytes bytes: Int) -> Duration { Self.requestTimeout + .seconds(bytes >> 22) }

    /// Returns a unique ID for a write.
    func nextID() -> RequestID {
        RequestID(client: self.name, sequence: self.sequence.add(1, ordering: .relaxed).newValue)
    }

    /// Runs `body`, and retries it after temporary errors.
    func withRetries<Result>(_ body: () async throws -> Result) async throws -> Result {
        var pause = Duration.milliseconds(20)
        for _ in 1..<Self.attemptsMax {
            do {
                return try await body()
            } catch let error as GyreError where error.isTemporary {
                try await Task.sleep(for: pause)
                pause = min(pause * 2, .seconds(5))
            }
        }
        return try await body()
    }

    /// Reads a key with a quorum. For a long list, returns only the head.
    func read(_ name: ObjectName, expectedBytes: Int = 0) async throws -> Siblings {
        let response: ClientResponse
        do {
            let get = GetRequest(name: name, reads: .quorum)
            response = try await self.client.call(.get(get), timeout: Self.timeout(forBytes: expectedBytes))
        } catch {
            guard error.isLongList else { throw error }
            response = try await self.client.stored(name)
        }
        switch response {
        case .notFound(let context): return Siblings(context: context, sorted: [])
        case .found(let record): if let siblings = try? Siblings(encoded: record) { return siblings.withoutJournals() }
        default: break
        }
        throw GyreError(.unavailable, "\(BackupError.unexpectedResponse)")
    }

    /// Sends a put. `recordBytes` is the total size of the key's siblings. It extends the timeout, because the
    /// coordinator sends all siblings to the other replicas with each put.
    func put(_ put: PutRequest, recordBytes: Int = 0) async throws {
        guard case .stored = try await self.client.call(.put(put), timeout: Self.timeout(forBytes: recordBytes)) else {
            throw GyreError(.unavailable, "\(BackupError.unexpectedResponse)")
        }
    }

    func delete(_ name: ObjectName, seen: Seen) async throws {
        let delete = DeleteRequest(id: self.nextID(), name: name, seen: seen)
        _ = try await self.client.call(.delete(delete), timeout: Self.requestTimeout)
    }

    /// Deletes the versions in `found`. Returns false if the key is strict and has changed since it was read.
    func delete(_ name: ObjectName, found: Siblings) async throws -> Bool {
        let version = KeyVersion(stamp: found.versions.first?.dot, context: found.context)
        let mode = try await self.mode(for: name, found: found, overwrites: false)
        do throws(GyreError) {
            _ = try await self.client.call(
                mode.delete(name, version: version, id: self.nextID()), timeout: Self.requestTimeout)
            return true
        } catch {
            guard error.code == .exists else { throw error }
            return false
        }
    }

    /// Returns the `LoadMode` for writing a key whose read has returned `found`.
    func mode(for name: ObjectName, found: Siblings, overwrites: Bool) async throws -> LoadMode {
        LoadMode(
            isStrict: try await self.strictKeys.contains(name), wasAbsent: found.versions.isEmpty,
            overwrites: overwrites)
    }

    /// Runs `body`, which reads and then writes a key. Repeats it if another client changed the key in between.
    func repeatingAfterConflict<Result>(_ body: () async throws -> Result) async throws -> Result {
        for _ in 1..<LoadMode.attemptsMax {
            do { return try await self.withRetries(body) } catch let error as GyreError where error.code == .exists {
                continue
            }
        }
        return try await self.withRetries(body)
    }

    func bucketRecords() async throws -> [BucketRecord] { try await self.withRetries(self.client.bucketRecords) }

    func set(_ properties: BucketProperties, of bucket: BucketName) async throws {
        let changes: [BucketChange] = [
            .reads(properties.reads), .writes(properties.writes), .primaryReads(properties.primaryReads),
            .primaryWrites(properties.primaryWrites), .siblings(properties.siblings),
            .timeToLive(properties.timeToLiveMilliseconds), .sloppy(properties.sloppy),
        ]
        _ = try await self.withRetries {
            try await self.client.ask(BucketQuestion.set(bucket, changes), timeout: Self.requestTimeout)
        }
    }
}

extension GyreClient {
    /// Returns the records of all buckets whose properties have ever been set.
    func bucketRecords() async throws -> [BucketRecord] {
        let report = try await self.ask(BucketQuestion.list)
        // Drop each bucket's home region, because regions are not part of a backup.
        return report.buckets.filter { !$0.hasOnlyHome }.map(\.withoutHome)
    }
}
