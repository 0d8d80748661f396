import Foundation
import GyreBase
import GyreClient
import GyreHistory
import NIOCore
import Synchronization
import TestSocket

/// Uses the same key over Redis, HTTP and the native protocol, and records its requests for the linearizability checker.
/// Used by one thread.
final class MixedClient {
    enum Interface: String, CaseIterable {
        case redis = "Redis"
        case http = "HTTP"
        case native = "the native protocol"

        /// The end of the client's name in the history.
        var label: String { "over \(self.rawValue)" }
    }

    private typealias Outcome = HistoryOperation.Outcome

    /// All clients move to a new key at this interval. That keeps the key contended, and its unknown outcomes few.
    private static let keyMicroseconds = 500_000
    private static let meanPauseMicroseconds: UInt64 = 15_000
    private static let replySeconds = 3
    /// Only the Redis protocol distinguishes a write that has ended from one that may not have run yet.
    private static let unknown = Outcome.unknown(isFenced: false)

    private let name: String
    private let native: GyreClient
    private let ports: [(redis: UInt16, http: UInt16)]
    private let recorder: Recorder
    private var random: SeededRandom

    init(
        name: String, native: GyreClient, ports: [(redis: UInt16, http: UInt16)], recorder: Recorder,
        random: SeededRandom
    ) {
        self.name = name
        self.native = native
        self.ports = ports
        self.recorder = recorder
        self.random = random
    }

    /// Sends random requests until the run is over. The recorder counts the answered ones under the client's name.
    func work() {
        var count = 0
        while !self.recorder.isOver.load(ordering: .relaxed) {
            count += 1
            let period = Int(self.recorder.now) / Self.keyMicroseconds
            let choices = Self.requests(inPeriod: period, writing: "\(self.name)-\(count)")
            let (interface, action) = choices[Int(self.random.below(UInt64(choices.count)))]
            let command = HistoryCommand("mixed-\(period)", action)
            let ports = self.ports[Int(self.random.below(UInt64(self.ports.count)))]
            let began = self.now
            let outcome =
                switch interface {
                case .redis: self.send(command, redisPort: ports.redis)
                case .http: self.send(command, httpPort: ports.http)
                case .native: self.sendNatively(command)
                }
            self.recorder.operations.record(
                HistoryOperation(
                    client: "\(self.name) \(interface.label)", commands: [command], began: began, ended: self.now,
                    outcome: outcome))
            if case .completed = outcome { self.recorder.next(self.name) }
            let pause = self.random.below(2 * Self.meanPauseMicroseconds)
            let isUnknown = if case .unknown = outcome { true } else { false }
            usleep(isUnknown ? UInt32(Self.keyMicroseconds) : UInt32(pause))
        }
    }

    /// The key of a period is a string, a counter or a list.
    private static func requests(inPeriod period: Int, writing value: String) -> [(Interface, HistoryCommand.Action)] {
        func everywhere(_ actions: HistoryCommand.Action...) -> [(Interface, HistoryCommand.Action)] {
            Interface.allCases.flatMap { interface in actions.map { (interface, $0) } }
        }
        let deletes: [(Interface, HistoryCommand.Action)] = [(.http, .delete), (.native, .discard)]
        switch period % 3 {
        case 0: return deletes + everywhere(.get, .set(value), .setIfAbsent(value))
        case 1: return deletes + everywhere(.get, .increment(by: 1), .increment(by: 2))
        default: return deletes + [(.redis, .push(value)), (.native, .push(value)), (.redis, .range)]
        }
    }

    private var now: Instant { Instant(nanoseconds: Int64(self.recorder.now) * 1_000) }

    private func recordUnexpected(_ reply: String, to command: HistoryCommand) -> Outcome {
        self.recorder.operations.recordUnexpected("\(self.name): unexpected reply to \(command): \(reply)")
        return Self.unknown
    }

    // MARK: - Redis

    private func send(_ command: HistoryCommand, redisPort: UInt16) -> Outcome {
        let link = RedisLink(port: redisPort, waitSeconds: Self.replySeconds)
        guard link.open() else { return .failed }
        let request = StrictRequest([command], as: .command)
        let reply = link.call(request.words)[0]
        if let results = request.results(of: reply) { return .completed(results) }
        return RoamingClient.failure(in: reply, isLocked: request.isLocked)
            ?? self.recordUnexpected("\(reply)", to: command)
    }

    // MARK: - HTTP

    private func send(_ command: HistoryCommand, httpPort: UInt16) -> Outcome {
        guard let socket = try? TestSocket(port: httpPort, waitSeconds: Self.replySeconds) else { return .failed }
        guard let (status, body) = try? Self.exchange(Self.httpRequest(for: command), over: socket) else {
            return Self.unknown
        }
        switch (command.action, status) {
        case (.get, 200): return .completed([.string(body)])
        case (.get, 404), (.setIfAbsent, 412): return .completed([.null])
        case (.set(body), 200), (.setIfAbsent, 204): return .completed([.ok])
        // The write has succeeded, but the node could not read its result.
        case (.set, 204): return .completed([.ok])
        case (.delete, 204): return .completed([.integer(1)])
        case (.delete, 404): return .completed([.integer(0)])
        case (.increment, 200): return .completed([Int(body.filter(\.isNumber)).map { .integer($0) } ?? .error])
        case (_, 503): return body.contains(#""may_have_happened":false"#) ? .failed : Self.unknown
        default: return self.recordUnexpected("\(status) \(body)", to: command)
        }
    }

    private static func httpRequest(for command: HistoryCommand) -> String {
        func request(_ line: String, header: String = "", body: String = "") -> String {
            "\(line) HTTP/1.1\r\nHost: localhost\r\nConnection: close\r\n\(header)"
                + "Content-Length: \(body.utf8.count)\r\n\r\n\(body)"
        }
        let path = "/buckets/redis/keys/\(command.key)"
        switch command.action {
        case .get: return request("GET \(path)")
        case .set(let value): return request("PUT \(path)?returnbody=true", body: value)
        case .setIfAbsent(let value): return request("PUT \(path)", header: "If-None-Match: *\r\n", body: value)
        case .delete: return request("DELETE \(path)")
        case .increment(let amount):
            return request("POST /buckets/redis/counters/\(command.key)?returnbody=true", body: "\(amount)")
        default: preconditionFailure("\(command) has no HTTP request")
        }
    }

    /// Returns nil if the connection ends before the whole response has arrived.
    private static func exchange(_ request: String, over socket: TestSocket) throws -> (status: Int, body: String)? {
        guard try socket.send(request.utf8) else { return nil }
        var bytes: [UInt8] = []
        while case let chunk = try socket.receive(), !chunk.isEmpty { bytes += chunk }
        let parts = String(decoding: bytes, as: UTF8.self).components(separatedBy: "\r\n\r\n")
        guard parts.count == 2, let status = Int(parts[0].dropFirst("HTTP/1.1 ".count).prefix(3)) else { return nil }
        let headers = parts[0].lowercased().components(separatedBy: "\r\n")
        return status == 204 || headers.contains("content-length: \(parts[1].utf8.count)") ? (status, parts[1]) : nil
    }

    // MARK: - The native protocol

    private final class PendingCall: Sendable {
        let result = Mutex<Result<HistoryResult, GyreError>>(.success(.error))
        let done = DispatchSemaphore(value: 0)
    }

    private func sendNatively(_ command: HistoryCommand) -> Outcome {
        let call = PendingCall()
        Task { [native = self.native] in
            do throws(GyreError) {
                let result = try await MixedClient.perform(command, with: native)
                call.result.withLock { $0 = .success(result) }
            } catch { call.result.withLock { $0 = .failure(error) } }
            call.done.signal()
        }
        call.done.wait()
        switch call.result.withLock({ $0 }) {
        case .success(let result): return .completed([result])
        case .failure(let error) where error.code == .exists: return .completed([.null])
        case .failure(let error) where error.isTemporary: return error.mayHaveHappened ? Self.unknown : .failed
        case .failure(let error): return self.recordUnexpected("\(error)", to: command)
        }
    }

    private static func perform(_ command: HistoryCommand, with client: GyreClient) async throws(GyreError)
        -> HistoryResult
    {
        let key = command.key
        switch command.action {
        case .get:
            let found = try await client.get(bucket: "redis", key: key, options: GetOptions())
            return found.siblings.first.map { .string(String(buffer: $0.value)) } ?? .null
        case .set(let value), .setIfAbsent(let value):
            let options = PutOptions(ifAbsent: command.action == .setIfAbsent(value))
            try await client.put(bucket: "redis", key: key, value: ByteBuffer(string: value), options: options)
            return .ok
        case .discard:
            try await client.delete(bucket: "redis", key: key, options: DeleteOptions())
            return .ok
        case .increment(let amount):
            return .integer(Int(try await client.increment(bucket: "redis", key: key, by: Int64(amount))))
        case .push(let element):
            return .integer(try await client.change(bucket: "redis", key: key, [.append(element)]).all.count)
        default: preconditionFailure("\(command) has no native request")
        }
    }
}
