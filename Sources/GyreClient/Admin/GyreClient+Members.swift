import GyreAdmin
import GyreBase
import GyreMembership
package import GyreMessages
package import NIOCore

/// Lookup of the members of the cluster and their names.
extension GyreClient {
    /// Returns the known members. The list is refreshed first if it lacks a node in `wanted`.
    func members(with wanted: [NodeID], until deadline: NIODeadline) async throws(GyreError) -> [MemberRecord] {
        let known = await self.knownMembers()
        if wanted.allSatisfy({ node in known.contains { $0.node == node } }) { return known }
        _ = try await self.freshReport(until: deadline)
        return await self.knownMembers()
    }

    /// Fetches a status report from any node, and updates this client's view of the cluster with it.
    package func freshReport(until deadline: NIODeadline) async throws(GyreError) -> NodeStatus {
        let report = try await self.ask(StatusQuestion(), within: CallTime(deadline: deadline))
        await withCheckedContinuation { (continuation: CheckedContinuation<Void, Never>) in
            self.onLoop { client in
                client?.view.learn(report)
                continuation.resume()
            }
        }
        return report
    }

    /// Whether this client was given only one address, which therefore identifies a node.
    package var hasOneAddress: Bool {
        get async {
            await withCheckedContinuation { continuation in
                self.onLoop { continuation.resume(returning: $0?.seeds.count == 1) }
            }
        }
    }

    /// The report of the node at the first address that this client was given; nil if it does not answer.
    package func seedReport(timeout: Duration) async -> NodeStatus? {
        let span = timeout.span
        return await withCheckedContinuation { continuation in
            self.onLoop { client in
                guard let client else { return continuation.resume(returning: nil) }
                client.askSeedStatus(timeout: span) { continuation.resume(returning: $0) }
            }
        }
    }

    private func knownMembers() async -> [MemberRecord] {
        await withCheckedContinuation { continuation in
            self.onLoop { continuation.resume(returning: $0?.view.members ?? []) }
        }
    }
}

/// Returns the name of `node`, or its ID if the name is unknown.
func nodeName(_ node: NodeID, among members: [MemberRecord]) -> String {
    members.first { $0.node == node }?.name ?? node.description
}
