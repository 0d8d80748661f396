import GyreBase
import GyreClient
import GyreMembership
import GyreMessages
import GyreMetrics
import GyreReports
import GyreRing
import GyreServer
import HTTPTypes
import NIOCore

/// The administrative endpoints: the JSON documents of the command line, metrics and health checks. Sendable.
struct AdminRoutes: Sendable {
    let objects: ObjectRoutes
    let server: GyreServer
    /// Queries the node and its peers over separate connections, as the command line does.
    let client: GyreClient
    /// Queries only the local node, with all permissions.
    let internalClient: GyreClient
    let board: StatsSnapshot
    let exporter: PrometheusExporter?
    let gate: ConnectionGate
    private let gauges = ScrapeGauges()
    /// The cached cluster status. It is gathered at most twice a second, regardless of the number of clients.
    private let status: Recent<Answer>

    init(
        objects: ObjectRoutes, server: GyreServer, client: GyreClient, internalClient: GyreClient, board: StatsSnapshot,
        exporter: PrometheusExporter?, gate: ConnectionGate
    ) {
        self.objects = objects
        self.server = server
        self.client = client
        self.internalClient = internalClient
        self.board = board
        self.exporter = exporter
        self.gate = gate
        self.status = Recent(ageMax: .milliseconds(500)) { () async throws(GyreError) in
            Answer(json: try await StatusSummary.gather(client, timeout: .milliseconds(400)).json)
        }
    }

    /// Serves the paths that have no variable parts, except `/v1/repair`.
    func fixed(_ path: Route.Fixed, _ query: Query, for requester: Requester) async throws(Refusal) -> Answer {
        switch path {
        case .page: return StatusPage.answer
        case .ping: return Answer(.ok, "text/plain", "OK")
        case .healthz: return Answer(.ok, "text/plain", "ok\n")
        case .readyz:
            let asReplica = query.bytes("replica")?.readableBytes == 0 ? true : try query.flag("replica")
            return await self.readiness(asReplica: asReplica)
        case .stats:
            let count = try query.integer("seconds", in: 1...StatsSnapshot.samplesMax) ?? 1
            return Answer(json: StatsDocument.text(self.board.samples, last: count, of: self.server.node))
        case .metrics: return try await self.metrics(for: requester)
        case .status: return try await self.status.value()
        case .ring: return try await self.ring(query)
        case .openAPI: return OpenAPIDescription.answer
        case .repair: throw .noRoute
        }
    }

    /// Serves `/v1/explain/BUCKET/KEY`, which returns the same JSON document as `gyre explain`.
    func explain(_ name: ObjectName) async throws(Refusal) -> Answer {
        let (bucket, key) = (JSONText.field("bucket", name.bucket), JSONText.field("key", name.key))
        do throws(GyreError) {
            return Answer(confidential: try await self.internalClient.explain(name).json(bucket: bucket, key: key))
        } catch { throw Refusal(error) }
    }

    // MARK: - Repair

    /// `POST /v1/repair`. It takes the options of `gyre repair` in a JSON body or in the query.
    func startRepair(_ query: Query, _ body: ByteBuffer) async throws(Refusal) -> Answer {
        var options = RepairOptions()
        options.bucket = try query.text("bucket")
        options.node = try query.text("node")
        options.partition = try query.integer("partition", in: Self.partitions)
        var isDry: Bool?
        func set<Value: Equatable>(_ option: inout Value?, to value: Value, _ name: String) throws(Refusal) {
            guard option ?? value == value else { throw .badRequest("the values of \(name) contradict each other") }
            option = value
        }
        for name in ["dry_run", "dryrun"] where query.bytes(name) != nil { try set(&isDry, to: query.flag(name), name) }
        let fields = body.readableBytes == 0 ? [] : try JSONObject(JSONBody.small(body), in: "the body").fields
        for (name, value) in fields {
            switch (name, value) {
            case ("bucket", .text(let text)) where Self.isBucketName(text): try set(&options.bucket, to: text, name)
            case ("node", .text(let text)): try set(&options.node, to: text, name)
            case ("partition", .integer(let number)) where Self.partitions.contains(Int(number)):
                try set(&options.partition, to: Int(number), name)
            case ("dry_run", .bool(let flag)), ("dryrun", .bool(let flag)): try set(&isDry, to: flag, name)
            default:
                throw .badRequest(
                    "the field '\(name.prefix(40))' is unknown or has an invalid value",
                    try: "the fields are bucket (string), node (string), partition (integer) and dry_run (boolean)")
            }
        }
        options.isDry = isDry ?? false
        do throws(GyreError) {
            let progress = try await self.internalClient.startRepair(options)
            let details = await self.internalClient.details(of: progress, startedWith: options)
            var answer = Answer(.accepted, json: RepairReceipt(progress, details).json)
            answer.fields[.location] = "/v1/repair/\(progress.id.text)"
            return answer
        } catch { throw Refusal(error) }
    }

    /// `GET /v1/repair/ID`.
    func repairProgress(_ id: String) async throws(Refusal) -> Answer {
        do throws(GyreError) {
            let progress = try await self.internalClient.repairProgress(RepairID(text: id))
            return Answer(json: RepairReceipt(progress, await self.internalClient.details(of: progress)).json)
        } catch { throw Refusal(error) }
    }

    /// `DELETE /v1/repair/ID`. Canceling a repair does not undo the work that it has done.
    func cancelRepair(_ id: String) async throws(Refusal) -> Answer {
        do throws(GyreError) {
            let progress = try await self.internalClient.cancelRepair(RepairID(text: id))
            let details = await self.internalClient.details(of: progress)
            return Answer(json: RepairReceipt(progress, details, wasStopped: !progress.isOver).json)
        } catch { throw Refusal(error) }
    }

    // MARK: - Ring

    private func ring(_ query: Query) async throws(Refusal) -> Answer {
        let report = try await self.report()
        if let key = try query.text("key") {
            let bucket = try query.text("bucket") ?? "default"
            let name: ObjectName
            do { name = try ObjectName(bucket: ByteBuffer(string: bucket), key: ByteBuffer(string: key)) } catch {
                throw .badRequest(
                    "a bucket name must be 1 to \(ObjectName.bucketBytesMax) bytes long, "
                        + "and a key 1 to \(ObjectName.keyBytesMax) bytes")
            }
            guard case .location(let location) = try await self.objects.ask(.admin(.locate(name)), Self.timeout) else {
                throw Self.unexpectedResponse
            }
            return Answer(json: location.json(bucket: bucket, key: key, report))
        }
        guard case .object(var fields) = report.ringJSON, try query.flag("primaries") else {
            return Answer(json: report.ringJSON)
        }
        fields.append(("primaries", .list(Self.primaries(report).map(JSONText.text))))
        return Answer(json: .object(fields))
    }

    /// The name of each partition's first owner. The result is empty while there is no ring.
    private static func primaries(_ report: NodeStatus) -> [String] {
        let view = ClusterView()
        view.learn(report)
        guard let ring = view.ring else { return [] }
        return (0..<Int(report.partitionCount)).map { index in
            let owner = ring.owners(of: PartitionID(index: index)).first
            return report.members.first { $0.record.node == owner }?.record.name ?? "?"
        }
    }

    // MARK: - Health and metrics

    /// `/readyz`: tells a load balancer whether this node can serve requests. With `asReplica`, the node must also
    /// count as a replica, so that a disruption budget does not let another one stop.
    private func readiness(asReplica: Bool) async -> Answer {
        if self.server.isStopping { return Answer(.serviceUnavailable, "text/plain", "draining\n") }
        if let fault = await self.server.sheddingFault {
            return Answer(.serviceUnavailable, "text/plain", "degraded (\(fault.rawValue)): \(fault.symptom)\n")
        }
        guard await self.server.servesClients else {
            return Answer(
                .serviceUnavailable, "text/plain", "\(await self.server.isLeaving ? "leaving" : "not a member yet")\n")
        }
        if let region = await self.server.regionAwaitedForReadiness {
            return Answer(.serviceUnavailable, "text/plain", "waiting for the first fill from region \(region)\n")
        }
        if asReplica, let shortcoming = await self.server.probeReplica() {
            return Answer(.serviceUnavailable, "text/plain", "\(shortcoming)\n")
        }
        return Answer(.ok, "text/plain", "ready\n")
    }

    private func metrics(for requester: Requester) async throws(Refusal) -> Answer {
        guard let exporter = self.exporter else { throw .noRoute }
        // The other metrics are still useful if the node does not respond.
        if let report = try? await self.report() { self.gauges.set(report, httpConnections: self.gate.count) }
        await self.server.setStorageGauges()
        var text = exporter.text
        // Any user may scrape, but per-bucket metrics are shown only to users who may list buckets.
        if case .denied = self.server.access.decision(for: requester, .everywhere(.list), key: nil, isDelete: false) {
            let lines = text.split(separator: "\n", omittingEmptySubsequences: false)
            text = lines.filter { !$0.hasPrefix("gyre_bucket_") }.joined(separator: "\n")
        }
        return Answer(.ok, "text/plain; version=0.0.4; charset=utf-8", text)
    }

    private func report() async throws(Refusal) -> NodeStatus {
        guard case .status(let report) = try await self.objects.ask(.admin(.status), Self.timeout) else {
            throw Self.unexpectedResponse
        }
        return report
    }

    private static func isBucketName(_ text: String) -> Bool {
        (1...ObjectName.bucketBytesMax).contains(text.utf8.count)
    }

    private static let partitions: ClosedRange<Int> = 0...Int(Int32.max)
    private static let timeout = TimeSpan.seconds(1)

    private static var unexpectedResponse: Refusal {
        Refusal(.internalServerError, "failed", "the node sent an unexpected response")
    }
}
