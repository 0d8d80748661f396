import GyreBase
import GyreLevelDB
import GyreMembership
import GyreMessages
import Logging
import NIOCore

/// Decides, before the node starts, what becomes of a store that is unusable or outdated
/// (docs/internals/damage.md#rebuilding-the-whole-store).
struct StoreDecisions {
    private static let lookInterval = Duration.milliseconds(500)
    /// How often an outdated node asks while a member is silent, which may be restarting for the same reason.
    private static let briefLooks = 3
    /// How often it asks while so many are silent that its own copy may be the best one.
    private static let looksMax = 40

    let options: ServerOptions
    let tls: ServerTLS?
    let loop: any EventLoop
    let log: Logger

    /// Waits until the store can be rebuilt or an operator accepts the loss, and notes the decision in the directory.
    func settle(unusable cause: String, identity: NodeIdentity?) async throws(ServerError) {
        let directory: ClosedDirectory
        do { directory = try ClosedDirectory(path: self.options.dataDirectory) } catch { throw .storage("\(error)") }
        let note = MembersNote(in: self.options.dataDirectory)
        let isOpen = note.isOpen && self.options.leastAccess != .on
        let summary = "is damaged (\(cause.prefix(300)))"
        let node = WaitingNode(self.options, node: identity?.node, reason: summary, cause: cause, isOpen: isOpen)
        self.log.error("the store is damaged and cannot be opened", metadata: ["reason": "\(cause)"])
        try await node.listen(self.options, in: directory.pinned, self.tls, on: self.loop, self.log)
        while !node.isLossAccepted, let obstacle = await self.obstacle(directory, identity, note) {
            let advice = obstacle.mayBeLastCopy ? " \(self.advice(isOpen: isOpen))" : ""
            let reason = "\(summary), and is not rebuilt because \(obstacle.text).\(advice)"
            if node.explain(reason) { self.log.error("\(node.refusal)") }
            try? await Task.sleep(for: Self.lookInterval)
        }
        await node.close()
        do { try node.isLossAccepted ? directory.acceptLoss() : directory.requestRebuild() } catch {
            throw .storage("\(error)")
        }
    }

    private func advice(isOpen: Bool) -> String {
        let target =
            isOpen ? "--node-name \(self.options.name)" : "--node \(self.options.dataDirectory)/\(Listeners.socketName)"
        return "To start it with what is readable, which can lose data, run\(isOpen ? "" : " on its machine"): "
            + "gyre repair --accept-loss \(target)"
    }

    private func obstacle(_ directory: ClosedDirectory, _ identity: NodeIdentity?, _ note: MembersNote) async
        -> RebuildObstacle?
    {
        guard let identity else { return RebuildObstacle("its identity.json is missing", mayBeLastCopy: true) }
        if identity.numbers?.replicas == 1 {
            return RebuildObstacle("the cluster keeps only 1 replica", mayBeLastCopy: true)
        }
        if var obstacle = await self.otherCopies(identity, note.addresses).obstacleToRebuild {
            if self.options.repairsItself, !obstacle.mayBeLastCopy {
                obstacle.text += ". It continues by itself once all other nodes are up and intact"
            }
            return obstacle
        }
        if !self.options.repairsItself {
            return RebuildObstacle("--auto-repair is off. Restart it with --auto-repair on")
        }
        return directory.fitsSecondStore
            ? nil
            : RebuildObstacle(
                "its disk has no room for a second store. Free some space, or move the store to another disk")
    }

    private func otherCopies(_ identity: NodeIdentity, _ addresses: [PeerAddress]) async -> OtherCopies {
        let question = StatusSurvey(cluster: self.options.cluster, clusterID: identity.clusterID, tls: self.tls)
        return await OtherCopies.ask(
            question, at: self.options.allSeeds + addresses, besides: identity.node,
            at: self.options.advertise ?? self.options.listen, on: self.loop)
    }

    /// Notes whether a store that is an outdated copy is rebuilt or kept. If other stores are lost or outdated too, the
    /// whole cluster may have been restored, and rebuilding could discard every copy.
    func settle(outdated directory: DataDirectory, members: [PeerAddress]) async throws(ServerError) {
        let node = WaitingNode(
            self.options, node: directory.identity.node, reason: "is an outdated copy", cause: nil, isOpen: false)
        try await node.listen(self.options, in: directory.pinned, self.tls, on: self.loop, self.log)
        var others = await self.otherCopies(directory.identity, members)
        var looks = 1
        while others.lost.isEmpty, others.replicas != 1,
            looks < (others.mayLackCopies ? Self.looksMax : others.silent.isEmpty ? 0 : Self.briefLooks)
        {
            try? await Task.sleep(for: Self.lookInterval)
            others = await self.otherCopies(directory.identity, members)
            looks += 1
        }
        await node.close()
        let isKept = !others.lost.isEmpty || others.mayLackCopies
        do { try isKept ? directory.noteStoreIsKept() : directory.noteStoreWasPutBack() } catch {
            throw .storage("\(error)")
        }
    }
}
