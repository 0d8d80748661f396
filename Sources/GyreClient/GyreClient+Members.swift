import GyreBase
import GyreMembership
package import GyreMessages
package import NIOCore

/// Questions to one certain node, and the names of nodes.
extension GyreClient {
    /// The members that this client knows of, asked for when one of `wanted` is not among them.
    func members(with wanted: [NodeID], until deadline: NIODeadline) async throws(GyreError) -> [MemberRecord] {
        let known = await self.knownMembers()
        if wanted.allSatisfy({ node in known.contains { $0.node == node } }) { return known }
        _ = try await self.freshReport(until: deadline)
        return await self.knownMembers()
    }

    /// A report of any node, which is also taken into this client's view of the cluster.
    package func freshReport(until deadline: NIODeadline) async throws(GyreError) -> StatusReport {
        guard case .status(let report) = try await self.call(.admin(.status), until: deadline) else {
            throw Self.unexpectedResponse
        }
        await withCheckedContinuation { (continuation: CheckedContinuation<Void, Never>) in
            self.onLoop { client in
                client?.view.learn(report)
                continuation.resume()
            }
        }
        return report
    }

    private func knownMembers() async -> [MemberRecord] {
        await withCheckedContinuation { continuation in
            self.onLoop { continuation.resume(returning: $0?.view.members ?? []) }
        }
    }
}

/// What to call `node`: its name, or its NodeID when nobody knows one.
func nodeName(_ node: NodeID, among members: [MemberRecord]) -> String {
    members.first { $0.node == node }?.name ?? node.description
}
