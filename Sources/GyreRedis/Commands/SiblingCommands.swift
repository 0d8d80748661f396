import GyreBase
import GyreCausality
import GyreExecutor
import GyreMessages
import NIOCore

/// `GYRE.GET`, `GYRE.PUT` and `GYRE.DEL`: siblings and contexts, in any bucket.
enum SiblingCommands {
    private static let keys = Command.Keys.at(2...2).inBucket { arguments, _ in arguments[1] }
    private static let expiryOptionsOfSet: [Keyword] = ["EX", "PX", "EXAT", "PXAT", "KEEPTTL"]

    static let commands: [Command] = [
        .server("gyre.get", arity: -3, [.readOnly, .fast], keys: Self.keys) { try Self.get($0, $1) },
        .server("gyre.put", arity: -4, [.write, .denyOOM, .blind, .storesArgument], keys: Self.keys) {
            try Self.put($0, $1)
        },
        Self.deleteCommand, QueryCommand.command,
    ]

    static let deleteCommand: Command = .server("gyre.del", arity: -4, [.write, .blind, .deletes], keys: Self.keys) {
        try Self.delete($0, $1)
    }

    private static func get(_ arguments: Arguments, _ client: Client) throws -> Command.Job {
        let name = try Database.name(arguments[1], arguments[2])
        let options = try SiblingOptions(arguments, from: 3, allowed: SiblingOptions.ofGet)
        let get = GetRequest(name: name, reads: options.replicas, primaryReads: options.primaries)
        let service = client.service
        return try Self.job(.get(get), in: name.bucket, options, service) { response in
            Self.siblings(response, name, withTTLAt: options.showsTimeToLive ? service.host.clusterTime : nil)
        }
    }

    private static func put(_ arguments: Arguments, _ client: Client) throws -> Command.Job {
        let name = try Database.name(arguments[1], arguments[2])
        if let word = arguments.keyword(4), Self.expiryOptionsOfSet.contains(word) {
            throw ReplyError("ERR GYRE.PUT does not take the expiry options of SET; use TTL, as in 'TTL 30s'")
        }
        // A context cannot be mistaken for an option, because it is longer than the name of any option.
        let hasContext = arguments.keyword(4).map { !SiblingOptions.ofPut.contains($0) } ?? false
        // Under `lww`, a sibling would only keep values that no read shows, until the key is too large.
        let seenWithoutContext: Seen = client.service.host.showsOne(name) ? .overwrite : .blind
        let seen = try hasContext ? Self.seen(arguments[4], of: name) : seenWithoutContext
        let options = try SiblingOptions(arguments, from: hasContext ? 5 : 4, allowed: SiblingOptions.ofPut)
        let put = PutRequest(
            id: client.state.nextID(), name: name, seen: seen, value: arguments[3], metadata: options.metadata,
            timeToLiveMilliseconds: options.timeToLiveMilliseconds, writes: options.replicas,
            primaryWrites: options.primaries)
        return Self.write(.put(put), options, client)
    }

    private static func delete(_ arguments: Arguments, _ client: Client) throws -> Command.Job {
        let name = try Database.name(arguments[1], arguments[2])
        let seen = try Self.seen(arguments[3], of: name)
        let options = try SiblingOptions(arguments, from: 4, allowed: SiblingOptions.ofDelete)
        let delete = DeleteRequest(
            id: client.state.nextID(), name: name, seen: seen, writes: options.replicas,
            primaryWrites: options.primaries)
        return Self.write(.delete(delete), options, client)
    }

    private static func seen(_ context: ByteBuffer, of name: ObjectName) throws(ReplyError) -> Seen {
        guard context.readableBytes <= ContextToken.textBytesMax,
            let vector = ContextToken(text: String(buffer: context))?.vector(for: name)
        else {
            throw ReplyError(
                "ERR the causal context is invalid or belongs to another key; "
                    + "use the context that GYRE.GET returns for this key")
        }
        return .given(vector)
    }

    private static func write(_ write: WriteRequest, _ options: SiblingOptions, _ client: Client) -> Command.Job {
        let name = write.name
        return { done in
            client.service.ask(.write(write)) { response in
                client.written.note(writes: options.replicas)
                guard case .stored(let context, _, _) = response else { return done(Reply(Failure(response))) }
                done(.text(ContextToken(context, of: name).text))
            }
        }
    }

    /// Returns a job that sends the request. It refuses an R below a majority in a strict bucket.
    private static func job(
        _ request: ClientRequest, in bucket: ByteBuffer, _ options: SiblingOptions, _ service: RedisService,
        reply: @escaping (ClientResponse) -> Reply
    ) throws -> Command.Job {
        let send: Command.Job = { done in service.ask(request) { done(reply($0)) } }
        guard let count = options.replicaCount else { return send }
        let bucketName = try BucketName(bucket)
        return { done in
            service.ask(.admin(.bucketShow(bucketName))) { response in
                guard case .buckets(let report) = response else { return done(Reply(Failure(response))) }
                let majority = report.replicas / 2 + 1
                guard count < majority, let guarantee = report.strictness(of: bucketName)?.guarantee,
                    guarantee == .inForce || guarantee.isWaiting
                else { return send(done) }
                done(.error("ERR the bucket is strict, so R must be at least \(majority)"))
            }
        }
    }

    /// Builds the reply of `GYRE.GET`. If `now` is set to the cluster time, each sibling includes its remaining TTL.
    private static func siblings(_ response: ClientResponse, _ name: ObjectName, withTTLAt now: WallTime?) -> Reply {
        switch response {
        case .found(let record):
            guard let siblings = try? Siblings(encoded: record) else { return Reply(Failure.corrupt) }
            let versions = siblings.versions.map { Self.sibling($0, withTTLAt: now) }
            return .array([.text(ContextToken(siblings.context, of: name).text), .array(versions)])
        case .notFound(let context): return .array([.text(ContextToken(context, of: name).text), .array([])])
        default: return Reply(Failure(response))
        }
    }

    static func sibling(_ version: Version, withTTLAt now: WallTime?) -> Reply {
        // The value of a collection is an internal encoding.
        let value: Reply = version.collectionKind == nil ? .bulk(version.value) : .null
        var fields: [Reply] = [
            value, .bulk(version.metadata.contentType), .text(version.dot.description),
        ]
        if let now {
            let milliseconds = Expiry.Form(unit: 1, isMoment: false)
            fields.append(milliseconds.reply(version.expiry?.milliseconds, at: now.milliseconds))
        }
        return .array(fields)
    }
}
