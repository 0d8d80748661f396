import ArgumentParser
import GyreAdmin
import GyreBase
import GyreCausality
import GyreClient
import GyreMembership
import GyreMessages
import NIOCore

/// The validated settings of one run.
struct BenchSettings: Sendable {
    /// The default bucket, whose keys belong to the benchmark.
    static let defaultBucket = "bench"
    static let defaultOrderedBucket = Self.defaultBucket + OrderedBucket.suffix
    /// The number of rows that a query of the workload `range` reads, and the number of keys in each of its groups.
    static let rangeRows: UInt64 = 60
    static let groupKeys: UInt64 = 1_000

    /// The TLS options, or nil for unencrypted connections.
    var tls: TLSOptions?
    /// The credentials, or nil to connect without authentication.
    var login: ClientLogin?
    var workload = BenchWorkload.mixed
    var distribution = BenchDistribution.uniform
    var clients = 64
    var duration: TimeSpan?
    var operations: UInt64?
    var keys: UInt64 = 100_000
    var valueBytes = 100
    var ratePerSecond: UInt64?
    var seed: UInt64 = 42
    var bucket = BenchSettings.defaultBucket
    var timeout = TimeSpan.seconds(1)
    /// If true, each client has its own connections, as in `redis-benchmark`. Otherwise all clients share one
    /// connection per node, like the callers of one `GyreClient`. In both cases, a client has one request in flight.
    var ownConnections = false
    var reads = QuorumSize.standard
    var writes = QuorumSize.standard
    /// If set, the run performs this operation (`put` or `insert`) once for every key instead of measuring the
    /// workload.
    var loads: BenchOperation?
    /// Whether the run stops early if most operations fail.
    var givesUp = false
    /// If set, the run deletes these keys instead of measuring the workload.
    var deletes: BenchMarks?
    /// Whether the run records which keys it writes, so that they can be deleted afterwards.
    var cleans = false
    /// How long the workload runs before it is measured.
    var warmUp = TimeSpan.zero
    /// The Redis-protocol servers to benchmark. If this is empty, the run uses the Gyre protocol.
    var resp: [PeerAddress] = []
    /// The slot map of those servers at the start, if they are in cluster mode.
    var respSlots = RespSlots()

    /// Whether this run measures the workload, as opposed to loading or deleting keys.
    var isMeasured: Bool { self.loads == nil && self.deletes == nil }

    /// The prefix of every key. The Redis protocol has no buckets, so there the prefix includes the bucket name to
    /// separate the keys from an application's.
    var keyPrefix: String { self.resp.isEmpty ? "key" : "\(self.bucket):key" }

    /// The key with this number. The workload `range` has keys such as `key12/007`.
    func key(_ number: UInt64) -> String {
        guard self.workload == .range else { return "\(self.keyPrefix)\(number)" }
        let (group, place) = number.quotientAndRemainder(dividingBy: Self.groupKeys)
        return "\(self.keyPrefix)\(group)/\(String(Self.groupKeys + place).dropFirst())"
    }

    /// Returns the value that the benchmark writes to every key. It is independent of `--seed`, and a shorter value is
    /// a prefix of a longer one, so that a later run can recognize it.
    static func value(bytes: Int) -> ByteBuffer {
        var random = SeededRandom(seed: 42).split("value")
        return ByteBuffer(bytes: (0..<bytes).map { _ in UInt8(truncatingIfNeeded: random.next()) })
    }
}

/// How one operation ended.
private enum BenchResult {
    case done
    case notFound
    case failed(String)
}

/// Drives the clients of a run. Confined to one event loop.
///
/// Each client waits for a response before it sends its next request (a closed loop). With a target rate, each
/// operation has a scheduled start time, from which its latency is measured. A stall therefore affects all operations
/// that should have run during it.
final class BenchRunner {
    private let settings: BenchSettings
    private let loop: any EventLoop
    private var clients: [RoutedClient] = []
    private var respClients: [RespBenchClient] = []
    private var random: SeededRandom
    private var chooser: KeyChooser
    private let bucket: ByteBuffer
    private let value: ByteBuffer
    private let clientID: UInt64
    private var sequence: UInt64 = 0
    /// `issued` counts all operations started. `measured` counts those started after the warm-up.
    private var issued: UInt64 = 0
    private var measured: UInt64 = 0
    private var running = 0
    private var idle: [Int] = []
    private var paceIsScheduled = false
    private var startedAt: UInt64 = 0
    private var measuredFrom: UInt64 = 0
    private var endsAt: UInt64 = .max
    private var finish: ((BenchRunner) -> Void)?

    /// The keys for which a put was started.
    private(set) var written = BenchMarks()
    private var nextDelete: UInt64 = 0

    /// Nil when benchmarking a Redis-protocol server.
    private(set) var cluster: BenchCluster?
    /// Results by operation.
    private(set) var tallies: [BenchOperation: BenchTally] = [:]
    /// Nanoseconds from the end of the warm-up to the last response.
    private(set) var elapsedNanoseconds: UInt64 = 0

    init(settings: BenchSettings, seeds: [PeerAddress], clientID: UInt64, loop: any EventLoop) {
        self.settings = settings
        self.loop = loop
        self.random = SeededRandom(seed: settings.seed)
        self.clientID = clientID
        self.chooser = KeyChooser(
            workload: settings.workload, distribution: settings.isMeasured ? settings.distribution : .uniform,
            keyCount: settings.keys)
        self.bucket = ByteBuffer(string: settings.bucket)
        self.value = BenchSettings.value(bytes: settings.valueBytes)
        var options = ClientOptions()
        options.name = "gyre-bench"
        options.tls = settings.tls
        options.login = settings.login
        let count = settings.ownConnections ? settings.clients : max(1, settings.resp.count)
        if !settings.resp.isEmpty {
            let routes = RespBenchClient.Routes(settings.respSlots)
            self.respClients = (0..<count).map { place in
                RespBenchClient(to: settings.resp[place % settings.resp.count], routes: routes) { [options] in
                    RespBenchConnection(to: $0, timeout: settings.timeout, options: options, loop: loop)
                }
            }
            return
        }
        for _ in 0..<count {
            self.clients.append(
                RoutedClient(seeds: seeds, options: options, loop: loop, sharing: self.clients.first?.view))
        }
    }

    /// Waits until the cluster responds, then runs the benchmark. `finish` is called once, on the event loop.
    func run(_ finish: @escaping (BenchRunner) -> Void, failed: @escaping (any Error) -> Void) {
        self.finish = finish
        guard self.respClients.isEmpty else {
            return self.respClients[0].first.ping { answer in
                guard !self.isOver else { return }
                if case .failed(let reason) = answer {
                    failed(
                        CommandFailure(
                            .unreachable,
                            "the Redis-protocol server at \(self.settings.resp[0]) did not answer PING "
                                + "(\(reason)); check the address given with --resp"
                        ))
                } else {
                    self.start()
                }
            }
        }
        self.clients[0].submit(StatusQuestion.clientRequest, timeout: .seconds(5)) { result in
            guard !self.isOver else { return }
            do { self.describe(try StatusQuestion.answer(toClient: result.get()), failed: failed) } catch {
                failed(error)
            }
        }
    }

    /// Finds out the quorums that the run uses, and then starts it.
    private func describe(_ status: NodeStatus, failed: @escaping (any Error) -> Void) {
        guard let request = try? BucketQuestion.show(BucketName(self.bucket)).requestOfClient() else {
            preconditionFailure("the bucket's name was checked")
        }
        self.clients[0].submit(request, timeout: .seconds(5)) { result in
            guard !self.isOver else { return }
            do {
                let bucket = try GyreClient.bucket(in: BucketQuestion.answer(toClient: result.get()))
                self.cluster = try BenchCluster(status, bucket, self.settings)
                self.start()
            } catch { failed(error) }
        }
    }

    /// Whether the run has ended. Later responses are ignored.
    private var isOver: Bool { self.finish == nil }

    /// Ends the run without waiting for the operations in flight, unless the keys will be deleted afterwards. In that
    /// case it waits, because a put that completed after the cleanup would leave its key behind.
    func stop() {
        self.endsAt = 0
        if self.running == 0 || !self.settings.cleans { self.end() }
    }

    /// Closes all connections.
    func close() {
        for client in self.clients { client.close() }
        for client in self.respClients { client.close() }
    }

    private var limit: UInt64 {
        if let deletes = self.settings.deletes { return deletes.count }
        return self.settings.loads != nil ? self.settings.keys : self.settings.operations ?? .max
    }

    private func start() {
        self.startedAt = monotonicNanoseconds()
        self.measuredFrom = self.startedAt
        if self.settings.isMeasured {
            self.measuredFrom += UInt64(max(0, self.settings.warmUp.nanoseconds))
            if let duration = self.settings.duration { self.endsAt = self.measuredFrom + UInt64(duration.nanoseconds) }
        }
        if self.settings.ratePerSecond == nil || !self.settings.isMeasured {
            for client in 0..<self.settings.clients { self.next(client, intended: monotonicNanoseconds()) }
        } else {
            self.idle = Array(0..<self.settings.clients)
            self.pace()
        }
    }

    /// Starts every operation whose intended time has come, as long as a client is free.
    private func pace() {
        guard !self.isOver else { return }
        let now = monotonicNanoseconds()
        let interval = 1e9 / Double(self.settings.ratePerSecond ?? 1)
        while let client = self.idle.last {
            let intended = self.startedAt + UInt64(Double(self.issued) * interval)
            guard intended <= now, intended < self.endsAt, self.measured < self.limit else { break }
            self.idle.removeLast()
            self.next(client, intended: intended)
        }
        let nextStart = self.startedAt + UInt64(Double(self.issued) * interval)
        if nextStart >= self.endsAt || self.measured >= self.limit {
            if self.running == 0 { self.end() }
            return
        }
        let wait = TimeAmount.nanoseconds(Int64(max(nextStart, now) - now))
        if self.idle.isEmpty || self.paceIsScheduled { return }
        self.paceIsScheduled = true
        self.loop.assumeIsolated().scheduleTask(in: wait) {
            self.paceIsScheduled = false
            self.pace()
        }
    }

    private func next(_ client: Int, intended: UInt64) {
        guard self.measured < self.limit, intended < self.endsAt else {
            if self.running == 0 { self.end() }
            return
        }
        let operation: BenchOperation
        let key: UInt64
        if let deletes = self.settings.deletes {
            guard let next = deletes.first(from: self.nextDelete) else { return }
            self.nextDelete = next + 1
            operation = .delete
            key = next
        } else if let load = self.settings.loads {
            operation = load
            key = self.issued
        } else {
            let reads = self.random.below(100) < self.settings.workload.readPercent
            operation = reads ? self.settings.workload.read : self.settings.workload.other
            key = self.chooser.next(operation, of: client, random: &self.random)
        }
        self.issued += 1
        if intended >= self.measuredFrom { self.measured += 1 }
        guard let name = try? ObjectName(bucket: self.bucket, key: ByteBuffer(string: self.settings.key(key))) else {
            return
        }
        self.running += 1
        if operation == .insert { return self.insert(name, number: key, client, intended) }
        if operation != self.settings.workload.read { self.noteWritten(key) }
        if !self.respClients.isEmpty { return self.submit(name.key, operation, client, intended) }
        switch operation {
        case .put, .insert: self.submit(self.put(name, .overwrite), operation, client, intended)
        case .get: self.submit(.get(GetRequest(name: name, reads: self.settings.reads)), .get, client, intended)
        case .range: self.submit(self.query(around: key), .range, client, intended)
        case .readModifyWrite: self.readModifyWrite(name, client, intended)
        case .delete: self.delete(name, client, intended)
        }
    }

    /// A query that includes the key `number`, and lies within its group and within the loaded keys.
    private func query(around number: UInt64) -> ClientRequest {
        let start = number - number % BenchSettings.groupKeys
        let end = min(start + BenchSettings.groupKeys, self.settings.keys, number + BenchSettings.rangeRows)
        let first = end - min(BenchSettings.rangeRows, end - start)
        var request = QueryRequest(
            IndexRange(
                keysOf: self.bucket, prefix: ByteBuffer(), from: ByteBuffer(string: self.settings.key(first)),
                to: ByteBuffer(string: self.settings.key(end - 1)), isReversed: false))
        request.reads = self.settings.reads
        return .query(request)
    }

    private func noteWritten(_ key: UInt64) { if self.settings.cleans { self.written.insert(key) } }

    /// Writes a key only if it does not exist, so that a read-only workload never overwrites or later deletes existing
    /// keys.
    private func insert(_ name: ObjectName, number: UInt64, _ client: Int, _ intended: UInt64) {
        guard self.respClients.isEmpty else {
            let set: RespBenchClient.Command = { $0.setIfAbsent(name.key, self.value, $1) }
            return self.respClients[client % self.respClients.count].send(name.key, set) { answer in
                if let code = answer.errorCode { return self.done(.insert, .failed(code), client, intended) }
                if case .done = answer { self.noteWritten(number) }
                self.done(.insert, .done, client, intended)
            }
        }
        let get = GetRequest(name: name, reads: self.settings.reads, headOnly: true)
        self.clients[client % self.clients.count].submit(.get(get), timeout: self.settings.timeout) { result in
            guard case .success(.notFound(let context)) = result else {
                return self.done(.insert, Self.result(result), client, intended)
            }
            self.noteWritten(number)
            self.submit(self.put(name, .given(context)), .insert, client, intended)
        }
    }

    private func put(_ name: ObjectName, _ seen: Seen) -> ClientRequest {
        self.sequence += 1
        let id = RequestID(client: self.clientID, sequence: self.sequence)
        return .put(PutRequest(id: id, name: name, seen: seen, value: self.value, writes: self.settings.writes))
    }

    private func submit(_ request: ClientRequest, _ operation: BenchOperation, _ client: Int, _ intended: UInt64) {
        let connection = self.clients[client % self.clients.count]
        connection.submit(request, timeout: self.settings.timeout) { result in
            self.done(operation, Self.result(result), client, intended)
        }
    }

    private static func result(_ result: Result<ClientResponse, GyreError>) -> BenchResult {
        switch result {
        case .success(.notFound): .notFound
        case .success(.queried(let page)) where page.rows.isEmpty: .notFound
        case .success: .done
        case .failure(let error): .failed(error.name)
        }
    }

    /// Runs an operation over the Redis protocol.
    private func submit(_ key: ByteBuffer, _ operation: BenchOperation, _ client: Int, _ intended: UInt64) {
        let server = self.respClients[client % self.respClients.count]
        func finish(_ answer: RespBenchAnswer) {
            if let code = answer.errorCode { return self.done(operation, .failed(code), client, intended) }
            if case .nothing = answer { return self.done(operation, .notFound, client, intended) }
            self.done(operation, .done, client, intended)
        }
        switch operation {
        case .put, .insert: server.send(key, { $0.set(key, self.value, $1) }, finish)
        case .range: preconditionFailure("the settings do not allow queries with --resp")
        case .get: server.send(key, { $0.get(key, $1) }, finish)
        case .delete: server.send(key, { $0.delete(key, $1) }, finish)
        case .readModifyWrite:
            let get: RespBenchClient.Command = { $0.get(key, $1) }
            server.send(key, get) { answer in
                guard answer.errorCode == nil else { return finish(answer) }
                server.send(key, { $0.set(key, self.value, $1) }, finish)
            }
        }
    }

    private func readModifyWrite(_ name: ObjectName, _ client: Int, _ intended: UInt64) {
        let connection = self.clients[client % self.clients.count]
        connection.submit(.get(GetRequest(name: name, reads: self.settings.reads)), timeout: self.settings.timeout) {
            result in
            switch result {
            case .success(.found(let record)):
                let context = (try? Siblings(encoded: record))?.context ?? VersionVector()
                self.submit(self.put(name, .given(context)), .readModifyWrite, client, intended)
            case .success(.notFound(let context)):
                self.submit(self.put(name, .given(context)), .readModifyWrite, client, intended)
            default:
                self.done(.readModifyWrite, Self.result(result), client, intended)
            }
        }
    }

    private func delete(_ name: ObjectName, _ client: Int, _ intended: UInt64) {
        let connection = self.clients[client % self.clients.count]
        let reads = self.settings.reads == .standard ? .quorum : self.settings.reads
        let get = GetRequest(name: name, reads: reads, headOnly: true)
        connection.submit(.get(get), timeout: self.settings.timeout) { result in
            guard case .success(.found(let record)) = result else {
                return self.done(.delete, Self.result(result), client, intended)
            }
            let context = (try? Siblings(encoded: record))?.context ?? VersionVector()
            self.sequence += 1
            let id = RequestID(client: self.clientID, sequence: self.sequence)
            let delete = DeleteRequest(id: id, name: name, seen: .given(context), writes: self.settings.writes)
            self.submit(.delete(delete), .delete, client, intended)
        }
    }

    private func done(_ operation: BenchOperation, _ result: BenchResult, _ client: Int, _ intended: UInt64) {
        guard !self.isOver else { return }
        let now = monotonicNanoseconds()
        if intended >= self.measuredFrom {
            if case .notFound = result { self.tallies[operation, default: BenchTally()].notFound += 1 }
            switch result {
            case .done, .notFound: self.tallies[operation, default: BenchTally()].record(nanoseconds: now - intended)
            case .failed(let code): self.tallies[operation, default: BenchTally()].record(code)
            }
            self.elapsedNanoseconds = now - self.measuredFrom
        }
        if self.settings.givesUp, case .failed = result, let tally = self.tallies[operation],
            tally.errorCount > tally.count + UInt64(self.settings.clients)
        {
            self.endsAt = 0
        }
        if operation == .put { self.chooser.endPut(of: client) }
        self.running -= 1
        if self.settings.ratePerSecond == nil || !self.settings.isMeasured {
            self.next(client, intended: now)
        } else {
            self.idle.append(client)
            self.pace()
        }
    }

    private func end() {
        guard let finish = self.finish else { return }
        self.finish = nil
        finish(self)
    }
}
