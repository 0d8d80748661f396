import GyreBase
import GyreMessages

/// A `gyre region remove` without `--force` that waits to learn whether the region has unsent writes.
final class RegionRemoval {
    /// The minimum time between two samples of the region's backlog. It exceeds the tolerated lag, so a write that was
    /// pending at one sample shows at the next, either as lag or as an increase in the bytes sent.
    static let sampleInterval = TimeSpan.milliseconds(1_200)
    static let samplesMax = 4
    private static let lagToleratedMilliseconds: UInt64 = 1_000

    let region: String
    let target: ReplyTarget
    let deadline: Instant
    var tag: UInt64 = 0
    var askAt = Instant.start
    var answers: [NodeID: LinkBacklog] = [:]
    private var previous: [NodeID: LinkBacklog] = [:]
    private(set) var sampleCount = 0

    init(_ region: String, _ target: ReplyTarget, until deadline: Instant) {
        self.region = region
        self.target = target
        self.deadline = deadline
    }

    /// Ends a sample that all nodes have answered. Returns true if no node had anything to send since the previous
    /// sample.
    func endSample(at now: Instant) -> Bool {
        let isIdle = self.answers.allSatisfy { node, backlog in
            backlog.sentBytes == self.previous[node]?.sentBytes && backlog.uncompared == 0
                && backlog.lagMilliseconds < Self.lagToleratedMilliseconds
        }
        self.previous = self.answers
        self.answers = [:]
        self.tag = 0
        self.sampleCount += 1
        self.askAt = now.advanced(by: Self.sampleInterval)
        return isIdle
    }
}

/// Removes another region. Writes that it has not yet sent never reach the remaining regions. It is therefore
/// removed only after its nodes report no unsent writes, or with `--force`.
extension Node {
    /// Marks a region as removed, and answers when the disk has the mark.
    mutating func removeRegion(_ region: String, _ target: ReplyTarget) {
        var records = self.regions.staged.records.filter { $0.region == region }
        for index in records.indices { records[index].removal = .removed }
        self.learn(records)
        self.answerWhenKept(target)
    }

    /// Samples the unsent writes of a region that is to be removed, and then decides. Called on every tick.
    mutating func continueRemoval() {
        guard let removal = self.regions.pendingRemoval else { return }
        let now = self.now.instant
        guard let remote = self.regions.remotes.first(where: { $0.record.region == removal.region }) else {
            return self.end(removal, objection: nil)
        }
        guard self.isRunning(remote) || self.isAwaitingLinks else {
            return self.end(
                removal,
                objection: "is unreachable, and may have writes that are not yet replicated. Restore the connection")
        }
        if !removal.answers.isEmpty, remote.members.allSatisfy({ removal.answers[$0.node] != nil }),
            removal.endSample(at: now)
        {
            return self.end(removal, objection: nil)
        }
        if removal.sampleCount >= RegionRemoval.samplesMax || now >= removal.deadline || self.draining {
            return self.end(
                removal,
                objection: removal.sampleCount >= 2
                    ? "is still running and has writes that are not yet replicated. "
                        + "Stop writing to it and run 'gyre region wait'"
                    : "is still running and some of its nodes have not reported their unreplicated writes. "
                        + "Start or connect those nodes"
            )
        }
        guard now >= removal.askAt else { return }
        removal.askAt = now.advanced(by: RegionRemoval.sampleInterval)
        if removal.tag == 0 { removal.tag = self.regions.nextTag() }
        for connection in remote.connections { self.say(.region(.askBacklog(tag: removal.tag)), over: connection) }
    }

    /// Whether this node or another member has a connection to the region, or only the authentication modes prevent
    /// one.
    private func isRunning(_ remote: RemoteRegion) -> Bool {
        let shares = self.peers.reachable.flatMap { self.regions.shares[$0] ?? [] }
        return !remote.connections.isEmpty || shares.contains { $0.region == remote.record.name && $0.fault.isEmpty }
            || remote.accessRefusedAt.map { self.now.instant.since($0) < Self.remoteSilenceMost } ?? false
    }

    private mutating func end(_ removal: RegionRemoval, objection: String?) {
        self.regions.pendingRemoval = nil
        guard let objection else { return self.removeRegion(removal.region, removal.target) }
        let reason =
            "region \(removal.region) was not removed: it \(objection), "
            + "or use --force to discard those writes"
        self.answer(removal.target, .failed(.badRequest(reason)))
    }
}
