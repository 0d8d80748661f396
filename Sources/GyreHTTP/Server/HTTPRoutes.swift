import CoreMetrics
import GyreBase
import GyreClient
import GyreMessages
import GyreMetrics
import GyreReports
import GyreServer
import HTTPTypes
import HummingbirdCore
import NIOCore
import NIOHTTP1

/// Routes each request to its handler, and converts failures to HTTP statuses. Sendable.
struct HTTPRoutes: Sendable {
    let objects: ObjectRoutes
    let buckets: BucketRoutes
    let admin: AdminRoutes
    private let browser: BrowserRoutes
    private let feed: FeedRoute
    private let access: HTTPAccess
    private let limits: HTTPLimits
    private let budget: BodyBudget
    /// The budget in which responses count until their clients have read them.
    let memory: MemoryBudget
    private let trace: RequestTrace
    private let hosts: HostNames
    /// One response counter for each status class, from 2xx to 5xx.
    private let classes: [Counter]

    init(
        objects: ObjectRoutes, server: GyreServer, client: GyreClient, internalClient: GyreClient, board: StatsSnapshot,
        exporter: PrometheusExporter?, gate: ConnectionGate, limits: HTTPLimits, hosts: HostNames
    ) {
        self.hosts = hosts
        self.objects = objects
        self.buckets = BucketRoutes(objects: objects)
        self.admin = AdminRoutes(
            objects: objects, server: server, client: client, internalClient: internalClient, board: board,
            exporter: exporter, gate: gate)
        self.browser = BrowserRoutes(buckets: self.buckets, panels: PanelRoutes(internalClient), users: server.access)
        self.access = HTTPAccess(server: server, gate: gate)
        self.feed = FeedRoute(objects: objects, access: self.access, encoder: FeedEncoder(memory: server.memory))
        self.limits = limits
        self.trace = RequestTrace(tracer: server.tracer)
        self.budget = BodyBudget(most: limits.bodiesBytesMax, of: server.memory)
        self.memory = server.memory
        self.classes = (2...5).map {
            Counter(label: "gyre_http_responses_total", dimensions: [("class", "\($0)xx")])
        }
    }

    /// Serves one request. A thrown error closes the connection.
    @Sendable func serve(
        _ request: Request, _ writer: consuming ResponseWriter, _ channel: any Channel
    ) async throws {
        let tooLarge = request.headers[.contentLength].flatMap(Int.init).map { $0 > self.limits.bodyBytesMax } ?? false
        var answer: Answer
        do {
            // If `Content-Length` is too large, refuse before receiving the body.
            if tooLarge { throw Refusal(.tooLarge(.messageBytes, self.limits.bodyBytesMax)) }
            if request.headers[.expect]?.lowercased() == "100-continue" {
                try await writer.writeInformationalHead(HTTPResponse(status: .continue))
            }
            let body = try await ReceivedBody.receive(request, bytesMax: self.limits.bodyBytesMax, self.budget)
            answer = try await self.trace.around(request) {
                try self.checkHost(request, channel)
                return try await self.answer(request, body.bytes, channel)
            }
        } catch let refusal as Refusal {
            answer = refusal.answer
        }
        if answer.retainedBytes > max(self.memory.left, MemoryBudget.shortAnswerBytes) {
            answer = Refusal(.overloaded).answer
        }
        let bytes = answer.retainedBytes
        self.memory.count(bytes)
        defer { self.memory.give(bytes) }
        if let pieces = answer.pieces {
            answer.stream = { out in try await pieces.send(to: &out, over: channel) }
            // Set the length explicitly, because the response to `HEAD` has no body and would otherwise report 0.
            if request.method == .head { answer.fields[.contentLength] = String(await pieces.encodedBytes()) }
        }
        if let stream = answer.stream { answer.stream = { out in try await offLoop { try await stream(&out) } } }
        let index = answer.status.code / 100 - 2
        if self.classes.indices.contains(index) { self.classes[index].increment() }
        let response = answer.response(to: request.method)
        try await writer.write(response: response.head, body: response.body)
        if tooLarge, request.headers[.connection]?.lowercased() == "close" { try await ReceivedBody.discard(request) }
    }

    private func answer(_ request: Request, _ body: ByteBuffer, _ channel: any Channel) async throws -> Answer {
        guard let target = request.head.path else { throw Refusal.noRoute }
        let parts = target.split(separator: "?", maxSplits: 1, omittingEmptySubsequences: false)
        let query = try Query(parts.count > 1 ? parts[1] : "")
        let route = try Route(path: parts.first ?? "", query)
        try Self.checkOrigin(request)
        let use = HTTPUse(
            route, request.method, listsKeys: try query.listsKeys(),
            returnsBody: (try? query.flag("returnbody")) == true)
        let work: @Sendable () async throws -> Answer = {
            let requester = try await self.access.check(use, request, channel)
            try RequestCheck(route: route, method: request.method, query: query).run(request.headers, body)
            return try await self.dispatch(route, query, request, body, for: requester, channel)
        }
        guard use.isChange else {
            switch route {
            case .object, .query: return try await work()
            default: return try await offLoop(work)
            }
        }
        // An administrative change waits for the audit log and the disk, and neither has a timeout of its own.
        let timeout = try query.timeout(self.limits) ?? self.limits.changeTimeout
        return try await Answer.within(timeout, on: channel.eventLoop, work)
    }

    /// Serves a request that has passed `RequestCheck`.
    private func dispatch(
        _ route: Route, _ query: Query, _ request: Request, _ body: ByteBuffer, for requester: Requester,
        _ channel: any Channel
    ) async throws -> Answer {
        let visible: BucketRoutes.Filter = { [users = self.access.server.access] in
            users.visible($0, in: $1, to: requester)
        }
        switch route {
        case .object(let name): return try await self.object(name, query, request, body)
        case .typed(let name, let type): return try await self.typed(name, type, query, request, body)
        case .newTyped(let bucket, let type): return try await self.newTyped(in: bucket, type, query, request, body)
        case .typeProperties(let type): return type.properties
        case .keys(let bucket) where request.method == .post:
            return try await self.newObject(in: bucket, query, request, body, place: ("buckets", "/keys"))
        case .keys(let bucket):
            return try await self.buckets.keys(of: bucket, query, visible, withProperties: try query.flag("props"))
        case .oldBucket(let bucket) where request.method == .post:
            return try await self.newObject(in: bucket, query, request, body, place: ("riak", ""))
        case .oldBucket(let bucket), .properties(let bucket):
            if request.method == .put { return try await self.buckets.setProperties(of: bucket, body) }
            if request.method == .delete { return try await self.buckets.resetProperties(of: bucket) }
            guard try query.listsKeys() else { return try await self.buckets.properties(of: bucket, query) }
            return try await self.buckets.keys(
                of: bucket, query, visible, withProperties: try query.flag("props", standard: true))
        case .query(let bucket): return try await self.objects.rows(of: bucket, query)
        case .riakIndex(let path): return try await RiakIndexRoute(path, query, objects: self.objects).answer()
        case .batch(let bucket):
            let route = BatchRoute(objects: self.objects, access: self.access, memory: self.memory)
            return try await route.answer(bucket, query, request.head, body, for: requester, channel)
        case .buckets: return try await self.buckets.names(query)
        case .explain(let name): return try await self.admin.explain(name)
        case .me: return self.browser.me(requester)
        case .bucketPage: return await self.browser.names(requester)
        case .keyPage(let bucket): return try await self.browser.keys(of: bucket, query, visible)
        case .keyDocument(let name): return try await self.browser.key(name, query)
        case .changes(let bucket): return try await self.feed.answer(bucket, query, request, for: requester, channel)
        case .panel(let panel): return try await self.browser.panels.answer(panel)
        case .repairProgress(let id) where request.method == .delete: return try await self.admin.cancelRepair(id)
        case .repairProgress(let id): return try await self.admin.repairProgress(id)
        case .fixed(.repair): return try await self.admin.startRepair(query, body)
        case .fixed(let fixed):
            if fixed == .page, MediaChoice.prefers("application/json", to: "text/html", request.headers[.accept]) {
                return RiakResources.answer
            }
            return try await self.admin.fixed(fixed, query, for: requester)
        }
    }

    private func object(
        _ name: ObjectName, _ query: Query, _ request: Request, _ body: ByteBuffer
    ) async throws -> Answer {
        let wanted = try await self.objects.request(for: name, query, request.head)
        if Self.isRead(request) { return try await self.objects.read(wanted) }
        if request.method == .delete { return try await self.objects.delete(wanted) }
        return try await self.objects.store(wanted, body, ttl: try query.duration("ttl"), location: nil)
    }

    private func typed(
        _ name: ObjectName, _ type: DataType, _ query: Query, _ request: Request, _ body: ByteBuffer
    ) async throws -> Answer {
        let wanted = try await self.objects.request(for: name, query, request.head)
        switch (request.method, type) {
        case (.post, .counters): return try await self.objects.add(body, to: wanted)
        case (.post, _): return try await self.objects.change(type, body, wanted, self.memory)
        case (.delete, _): return try await self.objects.delete(wanted, type: type)
        case (_, .counters): return try await self.objects.count(wanted)
        default: return try await self.objects.show(type, wanted)
        }
    }

    private func newTyped(
        in bucket: BucketName, _ type: DataType, _ query: Query, _ request: Request, _ body: ByteBuffer
    ) async throws -> Answer {
        let name = try Self.newName(in: bucket)
        var answer = try await self.typed(name, type, query, request, body)
        answer.status = .created
        answer.fields[.location] =
            "/types/\(type.rawValue)/buckets/\(PercentText.encode(bucket.bytes))/datatypes/\(String(buffer: name.key))"
        return answer
    }

    /// Generates a key from 128 random bits.
    static func newName(in bucket: BucketName) throws(Refusal) -> ObjectName {
        let key = hexadecimal(UInt64.random(in: .min ... .max)) + hexadecimal(UInt64.random(in: .min ... .max))
        do { return try ObjectName(bucket: bucket.bytes, key: ByteBuffer(string: key)) } catch {
            throw .badRequest("\(error)")
        }
    }

    /// Stores a value under a generated key.
    /// - Parameter place: The path components before and after the bucket in the URL of the new key.
    private func newObject(
        in bucket: BucketName, _ query: Query, _ request: Request, _ body: ByteBuffer,
        place: (before: String, behind: String)
    ) async throws -> Answer {
        let name = try Self.newName(in: bucket)
        let wanted = try await self.objects.request(for: name, query, request.head)
        return try await self.objects.store(
            wanted, body, ttl: try query.duration("ttl"),
            location: "/\(place.before)/\(PercentText.encode(bucket.bytes))\(place.behind)/\(String(buffer: name.key))")
    }

    private static func isRead(_ request: Request) -> Bool { request.method == .get || request.method == .head }

    /// Refuses a request that does not name exactly one host (RFC 9112 §3.2). Over loopback, also refuses host
    /// names that are not allowed.
    private func checkHost(_ request: Request, _ channel: any Channel) throws(Refusal) {
        guard let authority = request.head.authority, request.headers[.secondHost] == nil,
            let host = HostNames.host(in: authority)
        else { throw .badRequest("the request must have exactly one valid Host header, such as localhost:7401") }
        guard !self.hosts.answers(to: host), let address = channel.localAddress?.ipAddress,
            HostNames.isLoopback(address)
        else { return }
        throw Refusal(
            .misdirectedRequest, "misdirected",
            "this node does not accept requests for the host name '\(host.prefix(255))'",
            try: "use localhost, or start the node with --http-allowed-host \(host.prefix(255))")
    }

    /// Refuses writes from other origins, so that a foreign web page cannot make changes through the user's browser.
    private static func checkOrigin(_ request: Request) throws(Refusal) {
        guard !Self.isRead(request), let origin = request.headers[.origin] else { return }
        guard let host = request.head.authority, origin == "http://\(host)" || origin == "https://\(host)" else {
            throw Refusal(.forbidden, "forbidden", "cross-origin requests are not allowed to make changes")
        }
    }
}
