import GyreAdmin
import GyreBase
import GyreMembership
import GyreMessages
import NIOCore

/// Anti-entropy on demand.
extension GyreClient {
    /// Starts a repair, which compares the owners of each partition and fixes their differences. Returns immediately
    /// with the initial progress.
    ///
    /// The node that receives the request coordinates the repair. The repair continues if this client disconnects, but
    /// ends if that node stops.
    ///
    /// - Parameters:
    ///   - options: what to repair.
    ///   - timeout: how long the start may take; nil for the client's default.
    /// - Throws: `badRequest` if the partition, bucket or node is invalid. After `connectionLost` with
    ///   `mayHaveHappened`, the repair may have started.
    public func startRepair(
        _ options: RepairOptions = RepairOptions(), timeout: Duration? = nil
    ) async throws(GyreError) -> RepairProgress {
        let deadline = NIODeadline.now() + self.amount(timeout)
        let report = try await self.freshReport(until: deadline)
        let request = try Self.request(options, report)
        let id = RepairID(node: report.me, number: request.id)
        let answer: RepairQuestion.Answer
        do throws(GyreError) {
            answer = try await self.ask(RepairQuestion.start(request), of: report.me, until: deadline)
        } catch {
            guard error.mayHaveHappened else { throw error }
            throw GyreError(
                error.code, "the node did not respond, but the repair may have started",
                try: "call repairProgress with RepairID(text: \"\(id)\")", command: "gyre repair --watch \(id)",
                mayHaveHappened: true
            )
        }
        return Self.progress(answer, of: id, members: report.members.map(\.record))
    }

    /// Fetches the progress of a repair from its coordinator.
    ///
    /// - Parameters:
    ///   - id: the ID that `startRepair` returned.
    ///   - timeout: the time limit; nil for the client's default.
    /// - Throws: `unavailable` if the coordinator is unreachable, or `badRequest` if it does not know the repair.
    public func repairProgress(_ id: RepairID, timeout: Duration? = nil) async throws(GyreError) -> RepairProgress {
        try await self.askCoordinator(of: id, .progress(id: id.number), timeout: timeout)
    }

    /// Cancels a repair. Keys that were repaired stay repaired. Cancelling a repair that has ended has no effect.
    ///
    /// - Parameters:
    ///   - id: the ID that `startRepair` returned.
    ///   - timeout: the time limit; nil for the client's default.
    /// - Throws: the same errors as `repairProgress`.
    @discardableResult
    public func cancelRepair(_ id: RepairID, timeout: Duration? = nil) async throws(GyreError) -> RepairProgress {
        try await self.askCoordinator(of: id, .cancel(id: id.number), timeout: timeout)
    }

    private func askCoordinator(
        of id: RepairID, _ question: RepairQuestion, timeout: Duration?
    ) async throws(GyreError) -> RepairProgress {
        let deadline = NIODeadline.now() + self.amount(timeout)
        let members = try await self.members(with: [id.node], until: deadline)
        guard members.contains(where: { $0.node == id.node }) else {
            throw GyreError(
                .badRequest, "repair \(id) was not started by any node of this cluster",
                try: "use an ID returned by startRepair", command: "use the ID that 'gyre repair' printed"
            )
        }
        let answer: RepairQuestion.Answer
        do throws(GyreError) {
            answer = try await self.ask(question, of: id.node, until: deadline)
        } catch {
            switch error.code {
            case .noNodeReachable, .connectionLost, .timeout:
                throw GyreError(
                    .unavailable,
                    "\(nodeName(id.node, among: members)), which coordinates the repair, cannot be reached; "
                        + "keys that are already repaired stay repaired",
                    try: "call startRepair again", command: "run 'gyre repair' again", needed: 1, got: 0
                )
            case .unavailable, .unknown, .overloaded, .tooLarge, .badRequest, .notMember, .corrupt, .exists, .closed:
                throw error
            }
        }
        return Self.progress(answer, of: id, members: members)
    }

    private static func request(_ options: RepairOptions, _ report: NodeStatus) throws(GyreError) -> RepairRequest {
        var request = RepairRequest(id: UInt64.random(in: 1...(.max)), isDry: options.isDry)
        if let partition = options.partition {
            guard let exact = UInt32(exactly: partition), exact < report.partitionCount else {
                throw GyreError(
                    .badRequest, "partition \(partition) does not exist",
                    try: "use a number from 0 to \(max(1, report.partitionCount) - 1)")
            }
            request.partition = exact
        }
        if let bucket = options.bucket {
            guard (1...ObjectName.bucketBytesMax).contains(bucket.utf8.count) else {
                throw GyreError(
                    .badRequest,
                    "a bucket name must be 1 to \(ObjectName.bucketBytesMax) bytes long, but this "
                        + "one has \(bucket.utf8.count)")
            }
            request.bucket = ByteBuffer(string: bucket)
        }
        if let wanted = options.node {
            let found = report.members.map(\.record).filter { member in
                member.state != .removed && (member.name == wanted || member.node.description == wanted)
            }
            guard found.count == 1, let member = found.first else {
                throw GyreError(
                    .badRequest, found.isEmpty ? "no node is named \(wanted)" : "several nodes are named \(wanted)",
                    try: "use a node name or node ID, as returned by explain",
                    command: "use a name from 'gyre status' or a node ID from 'gyre ring'"
                )
            }
            request.node = member.node
        }
        return request
    }

    private static func progress(
        _ answer: RepairQuestion.Answer, of id: RepairID, members: [MemberRecord]
    ) -> RepairProgress {
        let counts = answer.counts
        return RepairProgress(
            id: id, isOver: answer.isOver, planned: counts.planned, compared: counts.compared, inSync: counts.inSync,
            failed: counts.failed, keysDiffering: counts.keysDiffering, keysRepaired: counts.keysRepaired,
            bytesSent: counts.bytesSent, rootsBefore: counts.rootsBefore, rootsAfter: counts.rootsAfter,
            silent: answer.silent.map { nodeName($0, among: members) }
        )
    }
}
