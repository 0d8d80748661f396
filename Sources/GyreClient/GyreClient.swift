package import GyreBase
import GyreCausality
import GyreMembership
package import GyreMessages
public import Logging
import NIOConcurrencyHelpers
public import NIOCore
import NIOPosix

#if canImport(FoundationEssentials)
    public import FoundationEssentials
#else
    public import Foundation
#endif

/// A client of a Gyre cluster.
///
/// Knows the ring, sends each operation straight to an owner of its key, and goes on when nodes fail. All calls may be
/// made at once and from any thread; they share `ClientOptions.connectionsPerNode` connections to each node, and those that exceed
/// what a connection takes wait for their turn. A call ends when it is done, when its timeout has passed, or when its task is
/// cancelled, whichever comes first. The connections end with `close()`, and with the client itself.
///
/// The client logs unavailable nodes and a new cluster ID at the level `warning`, recovered nodes at `info`, and
/// retries at `debug`. Messages can name keys, but never contain values or credentials.
///
/// ```swift
/// import GyreClient
///
/// let client = try GyreClient(nodes: ["127.0.0.1:7400"])
/// try await client.update(bucket: "carts", key: "ada", as: Set<String>.self, merge: { $0.union($1) }) { cart in
///     (cart ?? []).union(["apples"])
/// }
/// await client.close()
/// ```
public final class GyreClient: Sendable {
    /// How this client behaves.
    public let options: ClientOptions
    let logger: Logger?
    let encoder: any ValueEncoder
    let decoder: any ValueDecoder
    let loop: any EventLoop
    private let core: NIOLoopBoundBox<RoutedClient?>
    let requests: RequestIDs
    /// Whether it was closed, or its loop shut down, which takes no more work then.
    private let isOver = NIOLockedValueBox(false)
    /// Ends with `close()`; `run` waits for it.
    let lifetime = AsyncStream<Never>.makeStream()

    /// Starts to look for the cluster in the background; nothing is connected yet when this returns.
    /// - Parameters:
    ///   - nodes: `host:port` of one node or more; the others are learned from them. Or the path of the `admin.sock` in a node's data
    ///     directory, over which that node is asked, with all rights.
    ///   - options: how the client behaves.
    ///   - group: where its one event loop comes from; nil for the process's shared group.
    ///   - logger: receives messages about unreachable nodes and retries. With nil, the client logs nothing.
    ///   - encoder: encodes `Encodable` values, unless a call specifies another encoder.
    ///   - decoder: decodes `Decodable` values, unless a call specifies another decoder.
    /// - Throws: `badRequest` when `nodes` is empty, one of them is not `host:port`, or `options.clusterID` is not a cluster ID.
    public convenience init(
        nodes: [String], options: ClientOptions = ClientOptions(), group: (any EventLoopGroup)? = nil,
        logger: Logger? = nil, encoder: any ValueEncoder = JSONEncoder(), decoder: any ValueDecoder = JSONDecoder()
    ) throws(GyreError) {
        try self.init(
            nodes: nodes, options: options, encryption: nil, group: group, logger: logger, encoder: encoder,
            decoder: decoder)
    }

    /// As the public one, with connections that are encrypted in another way than `options` say.
    package init(
        nodes: [String], options: ClientOptions, encryption: ConnectionEncryption?,
        group: (any EventLoopGroup)? = nil, logger: Logger? = nil, encoder: any ValueEncoder = JSONEncoder(),
        decoder: any ValueDecoder = JSONDecoder()
    ) throws(GyreError) {
        var seeds: [PeerAddress] = []
        for node in nodes {
            guard let seed = PeerAddress(socket: node) ?? PeerAddress(parsing: node) else {
                throw GyreError(
                    .badRequest, "invalid node address '\(node)': expected HOST:PORT",
                    try: "an address such as 127.0.0.1:7400")
            }
            seeds.append(seed)
        }
        guard !seeds.isEmpty else {
            throw GyreError(
                .badRequest, "no node address was given", try: "nodes: [\"127.0.0.1:7400\"]",
                command: "--node HOST:PORT")
        }
        if let text = options.clusterID, ClusterID(hexadecimal: text) == nil {
            throw GyreError(
                .badRequest, "invalid cluster ID '\(text)'",
                try: "use the 16 hexadecimal digits that 'gyre status' shows")
        }
        let loop = (group ?? MultiThreadedEventLoopGroup.singleton).next()
        let core = NIOLoopBoundBox<RoutedClient?>.makeEmptyBox(valueType: RoutedClient.self, eventLoop: loop)
        self.options = options
        self.logger = logger
        self.encoder = encoder
        self.decoder = decoder
        self.loop = loop
        self.core = core
        self.requests = RequestIDs()
        loop.execute { [seeds, isOver] in
            let client = RoutedClient(
                seeds: seeds, options: options, encryption: encryption, loop: loop, logger: logger)
            client.onLoopEnd = { isOver.withLockedValue { $0 = true } }
            core.value = client
        }
    }

    deinit {
        guard !self.isOver.withLockedValue({ $0 }) else { return }
        let core = self.core
        self.loop.execute { core.value?.close() }
    }

    /// Stores `value`.
    /// - Throws: `GyreError`; look at `mayHaveHappened` before doing it again.
    @discardableResult
    public func put(
        bucket: String, key: String, value: ByteBuffer, options: PutOptions = PutOptions()
    ) async throws(GyreError) -> WriteResult {
        try await self.put(Self.name(bucket, key), value: value, options: options)
    }

    /// Reads a key; a key that is not there is a result without siblings, not an error.
    public func get(
        bucket: String, key: String, options: GetOptions = GetOptions()
    ) async throws(GyreError) -> GetResult {
        try await self.get(Self.name(bucket, key), options: options)
    }

    /// Deletes the values that the mode covers. By default, that is the whole key if the bucket is strict.
    @discardableResult
    public func delete(
        bucket: String, key: String, options: DeleteOptions = DeleteOptions()
    ) async throws(GyreError) -> WriteResult {
        try await self.delete(Self.name(bucket, key), options: options)
    }

    /// Ends all connections. Calls in flight fail; later ones fail with `closed`. A client that is dropped does the same by itself.
    public func close() async {
        await withCheckedContinuation { continuation in
            self.onLoop { client in
                client?.close()
                continuation.resume()
            }
        }
        self.isOver.withLockedValue { $0 = true }
        self.lifetime.continuation.finish()
    }

    // MARK: - For programs of the project

    /// As the public one, for names that are not text.
    package func put(
        _ name: ObjectName, value: ByteBuffer, options: PutOptions
    ) async throws(GyreError) -> WriteResult {
        let time = self.time(options.timeout)
        let quorums = WriteQuorums(reads: options.reads, writes: options.writes)
        let (seen, readBelowQuorum) = try await self.seen(
            options.mode, of: name, quorums, primaryWrites: options.primaryWrites, isDelete: false, within: time)
        let metadata = try Self.metadata(options.contentType, options.metadata)
        let request = PutRequest(
            id: self.requests.next(), name: name, seen: seen, value: value, metadata: metadata,
            timeToLiveMilliseconds: options.timeToLive.map { UInt64(max(1, $0.span.wholeMilliseconds)) },
            ifAbsent: options.ifAbsent, writes: options.writes.size, primaryWrites: options.primaryWrites.size
        )
        var result = try Self.writeResult(await self.call(.put(request), within: time), of: name)
        result.readBelowQuorum = readBelowQuorum
        return result
    }

    /// As the public one, for names that are not text.
    package func get(_ name: ObjectName, options: GetOptions) async throws(GyreError) -> GetResult {
        try await self.getWithRecord(name, options).result
    }

    /// A get, and from the same read the members if every sibling is a collection. `now` is the time by which expiries are judged.
    package func getWithMembers(
        _ name: ObjectName, options: GetOptions
    ) async throws(GyreError) -> (result: GetResult, collection: StoredCollection?, now: WallTime) {
        let began = NIODeadline.now()
        let (result, response) = try await self.getWithRecord(name, options)
        let now = try await self.expiryTime(for: response, timeout: options.timeout)
        guard !options.headOnly, case .found(let record) = response, let siblings = try? Siblings(encoded: record)
        else { return (result, nil, now) }
        return (result, StoredCollection(shown: siblings, at: now.rewound(to: began).milliseconds), now)
    }

    /// A get, with the response that it was made from.
    func getWithRecord(
        _ name: ObjectName, _ options: GetOptions
    ) async throws(GyreError) -> (result: GetResult, response: ClientResponse) {
        let request = GetRequest(
            name: name, reads: options.reads.size, primaryReads: options.primaryReads.size, headOnly: options.headOnly
        )
        let response = try await self.call(.get(request), within: self.time(options.timeout))
        return (try self.result(of: response, for: name), response)
    }

    /// What the response to a get means to a program.
    func result(of response: ClientResponse, for name: ObjectName) throws(GyreError) -> GetResult {
        let (context, versions) = try Self.found(response)
        let siblings = versions.map { Sibling($0, decoder: self.decoder) }
        return GetResult(context: CausalContext(context, of: name), siblings: siblings)
    }

    /// As the public one, for names that are not text.
    package func delete(_ name: ObjectName, options: DeleteOptions) async throws(GyreError) -> WriteResult {
        let time = self.time(options.timeout)
        let quorums = WriteQuorums(reads: options.reads, writes: options.writes)
        let (seen, readBelowQuorum) = try await self.seen(
            options.mode, of: name, quorums, primaryWrites: options.primaryWrites, isDelete: true, within: time)
        let request = DeleteRequest(
            id: self.requests.next(), name: name, seen: seen, writes: options.writes.size,
            primaryWrites: options.primaryWrites.size
        )
        var result = try Self.writeResult(await self.call(.delete(request), within: time), of: name)
        result.readBelowQuorum = readBelowQuorum
        return result
    }

    /// Any request, routed and retried as `RoutedClient` does it; nil for the default timeout.
    package func call(_ request: ClientRequest, timeout: Duration? = nil) async throws(GyreError) -> ClientResponse {
        try await self.call(request, within: self.time(timeout))
    }

    /// As the other, with a moment at which it ends.
    func call(_ request: ClientRequest, until deadline: NIODeadline) async throws(GyreError) -> ClientResponse {
        try await self.call(request, within: CallTime(deadline: deadline))
    }

    func call(
        _ request: ClientRequest, within time: CallTime, routedBy name: ObjectName? = nil
    ) async throws(GyreError) -> ClientResponse {
        try await self.perform { client, completion in
            let operation = RoutedOperation(
                request: request, deadline: time.deadline, timeout: time.timeout, completion: completion)
            operation.routingName = name
            return client.submit(operation)
        }
    }

    /// Asks exactly `node`.
    package func ask(
        _ node: NodeID, _ request: ClientRequest, until deadline: NIODeadline
    ) async throws(GyreError) -> ClientResponse {
        try await self.perform { client, completion in
            let left = TimeSpan(nanoseconds: (deadline - NIODeadline.now()).nanoseconds)
            return client.submit(request, to: node, timeout: left, completion: completion)
        }
    }

    /// Runs `body` on the loop, with nil if the client was closed.
    func onLoop(_ body: @escaping @Sendable (RoutedClient?) -> Void) {
        guard !self.isOver.withLockedValue({ $0 }) else { return body(nil) }
        let core = self.core
        self.loop.execute { body(core.value) }
    }

    /// Starts an operation on the loop, and waits until it has completed or the task is cancelled.
    private func perform(
        _ start: @escaping @Sendable (RoutedClient, @escaping RoutedClient.Completion) -> RoutedOperation
    ) async throws(GyreError) -> ClientResponse {
        guard !Task.isCancelled else { throw .cancelled(mayHaveHappened: false) }
        let operation = NIOLoopBoundBox<RoutedOperation?>.makeEmptyBox(
            valueType: RoutedOperation.self, eventLoop: self.loop)
        // A client that was closed has ended the operation itself.
        let cancel: @Sendable () -> Void = { self.onLoop { if $0 != nil { operation.value?.cancel() } } }
        let result = await withTaskCancellationHandler {
            await withCheckedContinuation {
                (continuation: CheckedContinuation<Result<ClientResponse, GyreError>, Never>) in
                self.onLoop { client in
                    guard let client else { return continuation.resume(returning: .failure(.closed)) }
                    operation.value = start(client) { continuation.resume(returning: $0) }
                }
                // Cancelled just before: the handler came to the loop first, and found nothing to cancel.
                if Task.isCancelled { cancel() }
            }
        } onCancel: {
            cancel()
        }
        return try result.get()
    }

    private func seen(
        _ mode: WriteMode, of name: ObjectName, _ quorums: WriteQuorums, primaryWrites: ReplicaCount, isDelete: Bool,
        within time: CallTime
    ) async throws(GyreError) -> (seen: Seen, readBelowQuorum: Bool) {
        switch mode {
        case .overwrite: return (.overwrite, false)
        case .blind: return (.blind, false)
        case .given(let context): return (.given(try context.vector(for: name)), false)
        case .readFirst:
            let request = GetRequest(name: name, reads: .quorum, headOnly: true)
            let read = try await self.readBeforeWrite(request, quorums, within: time)
            let (context, versions) = try Self.found(read.value)
            // A write that follows the read carries the old contents forward, outside this context. A put hides that
            // write by its timestamp, but a delete does not, and a collection may be too large to remain as a sibling.
            // A delete must also remove a failed write that this read has missed and the locked read finds.
            let mustReplaceAll = isDelete || versions.contains { $0.collectionKind != nil }
            guard mustReplaceAll, !read.readBelowQuorum else { return (.given(context), read.readBelowQuorum) }
            let bucket = try await self.bucket(of: name, within: time)
            let isStrict = bucket.isStrict(writes: quorums.writes.size, primaryWrites: primaryWrites.size)
            return (isStrict ? .overwrite : .given(context), false)
        }
    }

    /// What a call may take that says `timeout`; nil for the default.
    func time(_ timeout: Duration?) -> CallTime {
        let amount = self.amount(timeout)
        guard timeout == nil else { return CallTime(deadline: .now() + amount) }
        return CallTime(deadline: .now() + self.amount(self.options.queueTimeout) + amount, timeout: amount)
    }

    /// A timeout of a call in the units of the loop; nil for the default.
    package func amount(_ timeout: Duration?) -> TimeAmount {
        .nanoseconds(max(0, (timeout ?? self.options.timeout).span.nanoseconds))
    }

    /// What is stored beside a value; refuses what is above a limit.
    static func metadata(_ contentType: String, _ fields: [UserMetadata]) throws(GyreError) -> VersionMetadata {
        do throws(DecodeError) {
            return try VersionMetadata(
                contentType: ByteBuffer(string: contentType),
                fields: fields.map { MetadataField(name: $0.name, value: $0.value) }
            )
        } catch {
            throw GyreError(.badRequest, "the content type or the metadata exceeds a size limit")
        }
    }

    /// The name of a key given as text; refuses what is above a limit.
    static func name(_ bucket: String, _ key: String) throws(GyreError) -> ObjectName {
        do throws(ObjectNameError) {
            return try ObjectName(bucket: ByteBuffer(string: bucket), key: ByteBuffer(string: key))
        } catch {
            switch error {
            case .bucket(let bytes, let bytesMax):
                throw GyreError(
                    .badRequest, "a bucket name must be 1 to \(bytesMax) bytes long, but this one has \(bytes)")
            case .key(let bytes, let bytesMax):
                throw GyreError(.badRequest, "a key must be 1 to \(bytesMax) bytes long, but this one has \(bytes)")
            }
        }
    }

    private static func found(
        _ response: ClientResponse
    ) throws(GyreError) -> (context: VersionVector, versions: [Version]) {
        switch response {
        case .found(let record):
            guard let siblings = try? Siblings(encoded: record) else {
                throw Self.unexpectedResponse
            }
            return (siblings.context, siblings.versions)
        case .notFound(let context): return (context, [])
        case .stored, .status, .location, .explained, .repairing, .buckets, .ring, .listed, .compared, .cut, .moment,
            .cleared, .access, .inquired, .operated, .failed:
            throw Self.unexpectedResponse
        }
    }

    private static func writeResult(_ response: ClientResponse, of name: ObjectName) throws(GyreError) -> WriteResult {
        guard case .stored(let context, let acks, let needed) = response else { throw Self.unexpectedResponse }
        return WriteResult(context: CausalContext(context, of: name), acks: Int(acks), needed: Int(needed))
    }

    /// What to say about an answer that does not belong to its question.
    static var unexpectedResponse: GyreError {
        GyreError(.unavailable, "the node sent an unexpected response")
    }
}

/// Until when a call may take, and how long each of its requests from when its turn comes.
struct CallTime {
    let deadline: NIODeadline
    var timeout = TimeAmount.nanoseconds(.max)
}
