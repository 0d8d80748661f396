package import GyreBase
package import GyreCausality
import GyreExecutor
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
/// The client knows the ring, sends each operation directly to an owner of its key, and fails over when nodes are down.
/// You can make concurrent calls from any thread. They share `ClientOptions.connectionsPerNode` connections to each
/// node, and are queued when those connections are busy. A call ends when it completes, times out, or its task is
/// cancelled. The connections are closed when you call `close()` or release the client.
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
    /// The configuration of this client.
    public let options: ClientOptions
    let logger: Logger?
    let encoder: any ValueEncoder
    let decoder: any ValueDecoder
    let loop: any EventLoop
    private let core: NIOLoopBoundBox<RoutedClient?>
    let requests: RequestIDs
    /// Whether the client was closed or its event loop has shut down. No more work may be submitted to the loop after
    /// that.
    private let isOver = NIOLockedValueBox(false)
    /// A stream that `close()` finishes. `run` waits for its end.
    let lifetime = AsyncStream<Never>.makeStream()

    /// Creates a client and starts to discover the cluster in the background. It does not wait for a connection.
    ///
    /// - Parameters:
    ///   - nodes: the `host:port` of one or more nodes, from which the client learns the others. Alternatively, pass
    ///     the path of `admin.sock` in a node's data directory to send all requests to that node with full permissions.
    ///   - options: the configuration of the client.
    ///   - group: provides the client's event loop; nil for the process's shared group.
    ///   - logger: receives messages about unreachable nodes and retries. With nil, the client logs nothing.
    ///   - encoder: encodes `Encodable` values, unless a call specifies another encoder.
    ///   - decoder: decodes `Decodable` values, unless a call specifies another decoder.
    /// - Throws: `badRequest` if `nodes` is empty, an address is invalid, or `options.clusterID` is not a cluster ID.
    public convenience init(
        nodes: [String], options: ClientOptions = ClientOptions(), group: (any EventLoopGroup)? = nil,
        logger: Logger? = nil, encoder: any ValueEncoder = JSONEncoder(), decoder: any ValueDecoder = JSONDecoder()
    ) throws(GyreError) {
        try self.init(
            nodes: nodes, options: options, encryption: nil, group: group, logger: logger, encoder: encoder,
            decoder: decoder)
    }

    /// Like the public initializer, but `encryption` overrides the TLS settings in `options`.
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

    /// Stores `value` under a key.
    ///
    /// - Throws: `GyreError`. Check `mayHaveHappened` before you retry.
    @discardableResult
    public func put(
        bucket: String, key: String, value: ByteBuffer, options: PutOptions = PutOptions()
    ) async throws(GyreError) -> WriteResult {
        try await self.put(Self.name(bucket, key), value: value, options: options)
    }

    /// Reads a key. If the key does not exist, the result has no siblings and no error is thrown.
    public func get(
        bucket: String, key: String, options: GetOptions = GetOptions()
    ) async throws(GyreError) -> GetResult {
        try await self.get(Self.name(bucket, key), options: options)
    }

    /// Deletes the values that `options.mode` covers. By default, that is the whole key if the bucket is strict.
    @discardableResult
    public func delete(
        bucket: String, key: String, options: DeleteOptions = DeleteOptions()
    ) async throws(GyreError) -> WriteResult {
        try await self.delete(Self.name(bucket, key), options: options)
    }

    /// Closes all connections. Calls in flight fail, and later calls fail with `closed`. Releasing the client has the
    /// same effect.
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

    // MARK: - Package API

    /// Like the public `put`, but accepts binary names. See `PutRequest.exactExpiry` for the last argument.
    package func put(
        _ name: ObjectName, value: ByteBuffer, options: PutOptions, exactExpiry: WallTime? = nil
    ) async throws(GyreError) -> WriteResult {
        let time = self.time(options.timeout)
        let quorums = WriteQuorums(reads: options.reads, writes: options.writes)
        let (seen, readBelowQuorum, _) = try await self.seen(
            options.mode, of: name, quorums, isDelete: false, within: time)
        let metadata = try Self.metadata(options.contentType, options.metadata, options.indexes)
        var request = PutRequest(
            id: self.requests.next(), name: name, seen: seen, value: value, metadata: metadata,
            timeToLiveMilliseconds: options.timeToLive.map { UInt64(max(1, $0.span.wholeMilliseconds)) },
            ifAbsent: options.ifAbsent, writes: options.writes.size, primaryWrites: options.primaryWrites.size
        )
        request.exactExpiry = exactExpiry
        if options.isPermanent { request.timeToLiveMilliseconds = PutRequest.forever }
        var result = try Self.writeResult(await self.call(.put(request), within: time), of: name)
        result.readBelowQuorum = readBelowQuorum
        return result
    }

    /// Like the public `get`, but accepts binary names.
    package func get(_ name: ObjectName, options: GetOptions) async throws(GyreError) -> GetResult {
        try await self.getWithRecord(name, options).result
    }

    /// Reads a key, and also returns its members if every sibling is a collection. `now` is the time used to check for
    /// expiry.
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

    /// Reads a key, and returns both the result and the raw response.
    func getWithRecord(
        _ name: ObjectName, _ options: GetOptions
    ) async throws(GyreError) -> (result: GetResult, response: ClientResponse) {
        let request = GetRequest(
            name: name, reads: options.reads.size, primaryReads: options.primaryReads.size, headOnly: options.headOnly
        )
        let response = try await self.call(.get(request), within: self.time(options.timeout))
        return (try self.result(of: response, for: name), response)
    }

    /// Converts the response to a get into the public result.
    func result(of response: ClientResponse, for name: ObjectName) throws(GyreError) -> GetResult {
        let (context, versions) = try Self.found(response)
        let siblings = versions.map { Sibling($0, decoder: self.decoder) }
        return GetResult(context: CausalContext(context, of: name), siblings: siblings)
    }

    /// Like the public `delete`, but accepts binary names.
    package func delete(_ name: ObjectName, options: DeleteOptions) async throws(GyreError) -> WriteResult {
        let time = self.time(options.timeout)
        let quorums = WriteQuorums(reads: options.reads, writes: options.writes)
        let (seen, readBelowQuorum, isMerged) = try await self.seen(
            options.mode, of: name, quorums, isDelete: true, within: time)
        func delete(_ seen: Seen) async throws(GyreError) -> WriteResult {
            let request = DeleteRequest(
                id: self.requests.next(), name: name, seen: seen, writes: options.writes.size,
                primaryWrites: options.primaryWrites.size)
            return try Self.writeResult(await self.call(.delete(request), within: time), of: name)
        }
        var result = try await delete(seen)
        // A change since the read has copied the old contents into a version that the context does not cover.
        if isMerged { result = try await delete(.overwrite) }
        result.readBelowQuorum = readBelowQuorum
        return result
    }

    /// Sends any request, with the routing and retries of `RoutedClient`. A nil `timeout` means the default.
    package func call(_ request: ClientRequest, timeout: Duration? = nil) async throws(GyreError) -> ClientResponse {
        try await self.call(request, within: self.time(timeout))
    }

    /// Like `call(_:timeout:)`, but with an absolute deadline.
    func call(_ request: ClientRequest, until deadline: NIODeadline) async throws(GyreError) -> ClientResponse {
        try await self.call(request, within: CallTime(deadline: deadline))
    }

    func call(
        _ request: ClientRequest, within time: CallTime, routedBy name: ObjectName? = nil
    ) async throws(GyreError) -> ClientResponse {
        try await self.perform { client, completion in
            let operation = RoutedOperation(
                request: request, deadline: time.deadline, timeout: time.timeout, completion: completion)
            if let name { operation.routingName = name }
            return client.submit(operation)
        }
    }

    /// Sends `request` to `node` and to no other node.
    package func ask(
        _ node: NodeID, _ request: ClientRequest, until deadline: NIODeadline
    ) async throws(GyreError) -> ClientResponse {
        try await self.perform { client, completion in
            let left = TimeSpan(nanoseconds: (deadline - NIODeadline.now()).nanoseconds)
            return client.submit(request, to: node, timeout: left, completion: completion)
        }
    }

    /// Runs `body` on the event loop. If the client was closed, `body` is called immediately with nil.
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
        // If the client was closed, closing has already ended the operation.
        let cancel: @Sendable () -> Void = { self.onLoop { if $0 != nil { operation.value?.cancel() } } }
        let result = await withTaskCancellationHandler {
            await withCheckedContinuation {
                (continuation: CheckedContinuation<Result<ClientResponse, GyreError>, Never>) in
                self.onLoop { client in
                    guard let client else { return continuation.resume(returning: .failure(.closed)) }
                    operation.value = start(client) { continuation.resume(returning: $0) }
                }
                // If the task was cancelled just now, the handler may have reached the loop before the operation
                // existed.
                if Task.isCancelled { cancel() }
            }
        } onCancel: {
            cancel()
        }
        return try result.get()
    }

    /// Determines what a write supersedes. `isMerged` is true if it was read from a counter or collection that is not
    /// strict.
    private func seen(
        _ mode: WriteMode, of name: ObjectName, _ quorums: WriteQuorums, isDelete: Bool,
        within time: CallTime
    ) async throws(GyreError) -> (seen: Seen, readBelowQuorum: Bool, isMerged: Bool) {
        switch mode {
        case .overwrite: return (.overwrite, false, false)
        case .blind: return (.blind, false, false)
        case .given(let context): return (.given(try context.vector(for: name)), false, false)
        case .readFirst:
            let request = GetRequest(name: name, reads: .quorum, headOnly: true)
            let read = try await self.readBeforeWrite(request, quorums, within: time)
            let (context, versions) = try Self.found(read.value)
            // In a strict bucket, a delete or a write over a collection must replace everything, not only what was
            // read. A concurrent write can copy the old contents into a new version. A delete would leave that version
            // visible, and a collection may be too large to remain as a sibling. A delete must also remove a failed
            // write that this read missed, but that the node finds after locking the key.
            let mustReplaceAll = isDelete || versions.contains { $0.collectionKind != nil }
            guard mustReplaceAll, !read.readBelowQuorum else { return (.given(context), read.readBelowQuorum, false) }
            let bucket = try await self.bucket(of: name, within: time)
            if bucket.isStrict { return (.overwrite, false, false) }
            return (.given(context), false, versions.contains { !$0.isPlain })
        }
    }

    /// Returns the time limits of a call with the given `timeout`; nil means the default.
    func time(_ timeout: Duration?) -> CallTime {
        let amount = self.amount(timeout)
        guard timeout == nil else { return CallTime(deadline: .now() + amount) }
        return CallTime(deadline: .now() + self.amount(self.options.queueTimeout) + amount, timeout: amount)
    }

    /// Converts `timeout` to a `TimeAmount`; nil means the default.
    package func amount(_ timeout: Duration?) -> TimeAmount {
        .nanoseconds(max(0, (timeout ?? self.options.timeout).span.nanoseconds))
    }

    /// Builds the metadata that is stored with a value. Throws if it is reserved or exceeds a size limit.
    static func metadata(
        _ contentType: String, _ fields: [UserMetadata], _ indexes: [String: [IndexTerm]]
    ) throws(GyreError) -> VersionMetadata {
        var terms = IndexTerms()
        do { if !indexes.isEmpty { terms = try IndexTerms(indexes) } } catch {
            throw GyreError(.badRequest, error.description)
        }
        return try Self.metadata(contentType, fields, terms: terms)
    }

    package static func metadata(
        _ contentType: String, _ fields: [UserMetadata], terms: IndexTerms
    ) throws(GyreError) -> VersionMetadata {
        let metadata: VersionMetadata
        do throws(DecodeError) {
            metadata = try VersionMetadata(
                contentType: ByteBuffer(string: contentType),
                fields: fields.map { MetadataField(name: $0.name, value: $0.value) } + terms.fields
            )
        } catch {
            throw GyreError(.badRequest, "the content type or the metadata exceeds a size limit")
        }
        if let objection = metadata.objectionToUserValue { throw GyreError(objection) }
        return metadata
    }

    /// Builds an object name from strings. Throws if the bucket or the key is empty or too long.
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

    /// The context and the versions in the response to a get.
    package static func found(
        _ response: ClientResponse
    ) throws(GyreError) -> (context: VersionVector, versions: [Version]) {
        switch response {
        case .found(let record):
            guard let siblings = try? Siblings(encoded: record) else {
                throw Self.unexpectedResponse
            }
            return (siblings.context, siblings.versions)
        case .notFound(let context): return (context, [])
        case .stored, .status, .location, .explained, .repairing, .buckets, .ring, .listed, .queried, .cut, .moment,
            .cleared, .access, .inquired, .operated, .takeoverView, .done, .failed:
            throw Self.unexpectedResponse
        }
    }

    private static func writeResult(_ response: ClientResponse, of name: ObjectName) throws(GyreError) -> WriteResult {
        guard case .stored(let context, let acks, let needed) = response else { throw Self.unexpectedResponse }
        return WriteResult(context: CausalContext(context, of: name), acks: Int(acks), needed: Int(needed))
    }

    /// The error for a response that does not match its request.
    static var unexpectedResponse: GyreError {
        GyreError(.unavailable, "the node sent an unexpected response")
    }
}

/// The overall deadline of a call, and the timeout of each of its requests, which starts when the request leaves the
/// queue.
struct CallTime {
    let deadline: NIODeadline
    var timeout = TimeAmount.nanoseconds(.max)
}
