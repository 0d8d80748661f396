import GyreAdmin
package import GyreBase
package import GyreMembership
package import GyreMessages

/// The state of the cluster, as reported by all members that answered.
package struct ClusterStatus: Hashable, Sendable {
    /// Why this client got no report from a member.
    package struct Silence: Error, Hashable, Sendable {
        /// A human-readable reason; nil if the request timed out.
        package let reason: String?
        /// Whether a process listens at the member's address, but the handshake failed.
        package let isRefusal: Bool

        package init(reason: String? = nil, isRefusal: Bool = false) {
            self.reason = reason
            self.isRefusal = isRefusal
        }
    }

    /// The reports of the members that answered, sorted by node. There is at least one.
    package let reports: [NodeStatus]
    /// Why each of the other members did not answer.
    package let silences: [NodeID: Silence]

    package init(reports: [NodeStatus], silences: [NodeID: Silence] = [:]) {
        self.reports = reports
        self.silences = silences
    }

    /// The report that `node` sent; nil if it did not answer.
    package func report(of node: NodeID) -> NodeStatus? { self.reports.first { $0.me == node } }

    /// All members that appear in any report, sorted by node. The records of each member are merged across reports.
    package var members: [MemberRecord] {
        var merged: [NodeID: MemberRecord] = [:]
        for record in self.reports.flatMap(\.members).map(\.record) {
            merged[record.node] = merged[record.node]?.merged(with: record) ?? record
        }
        return merged.values.sorted { $0.node < $1.node }
    }

    /// Whether all members that answered computed the same ring.
    package var agreesOnRing: Bool { Set(self.reports.map(\.ringHash)).count == 1 }

    /// Whether any member reports a ring change in progress.
    package var isRingChanging: Bool {
        self.reports.contains(where: \.transfers.isRingChanging)
    }
}

extension ClusterStatus.Silence {
    init(_ failure: CallFailure, over connection: NodeConnection) {
        switch failure {
        case .notSent(let reason, _), .lost(let reason): self.init(reason: reason, isRefusal: connection.wasRefused)
        case .loginRefused(let reason): self.init(reason: reason, isRefusal: true)
        case .timeout, .overloaded, .noTurn, .unencodable: self.init()
        }
    }
}

extension GyreClient {
    /// Requests a status report directly from every member, in parallel.
    ///
    /// A report without disk statistics counts as no answer, unless `acceptsMissingFigures` is true.
    package func gatherStatus(
        timeout: Duration = .milliseconds(500), acceptsMissingFigures: Bool = false
    ) async throws(GyreError) -> ClusterStatus {
        let first = try await self.ask(StatusQuestion())
        guard first.disk.hasFigures || acceptsMissingFigures else { throw GyreError(Failure.timeout) }
        let others = first.members.map(\.record).filter { $0.state != .removed && $0.node != first.me }
        let span = timeout.span
        return await withCheckedContinuation { (continuation: CheckedContinuation<ClusterStatus, Never>) in
            self.onLoop { client in
                client?.view.learn(first)
                guard let client, !others.isEmpty else {
                    return continuation.resume(returning: ClusterStatus(reports: [first]))
                }
                var reports = [first]
                var silences: [NodeID: ClusterStatus.Silence] = [:]
                var waiting = others.count
                for member in others {
                    client.askStatus(of: member.node, timeout: span) { result in
                        switch result {
                        case .success(let report) where !report.disk.hasFigures && !acceptsMissingFigures:
                            silences[member.node] = ClusterStatus.Silence(reason: "its disk does not respond")
                        // Another node may now listen at the member's address. Ignore its report.
                        case .success(let report): if report.me == member.node { reports.append(report) }
                        case .failure(let silence): silences[member.node] = silence
                        }
                        waiting -= 1
                        guard waiting == 0 else { return }
                        continuation.resume(
                            returning: ClusterStatus(reports: reports.sorted { $0.me < $1.me }, silences: silences))
                    }
                }
            }
        }
    }
}
