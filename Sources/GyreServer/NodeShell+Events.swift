import GyreAdmin
import GyreBase
import GyreCausality
import GyreMembership
import GyreMessages
import GyreNode
import GyreRedis
import GyreRing
import Logging
import NIOCore

/// Logs the node's events and reacts to them.
extension NodeShell {
    func onEvent(_ event: NodeEvent) {
        switch event {
        case .normal where self.member(self.identity.node)?.isHeld == true:
            let hold = "with --hold, a new node gets no partitions until you run 'gyre join' or 'gyre replace'"
            self.log.info("node \(self.name) is connected to the cluster; \(hold)")
        case .normal:
            self.log.info("node \(self.name) is now a member of the cluster")
        case .member(let node, let liveness):
            self.logLiveness(liveness, of: node)
            self.warnOfNamesake(self.member(node), of: self.name)
        case .ring(let hash, let members):
            self.log.info("ring changed", metadata: ["hash": "\(hexadecimal(hash))", "members": "\(members)"])
            self.noteReplicas()
            self.noteMembers()
        case .corruptRecord(let token):
            self.log.warning("found a corrupt record; fetching it from other replicas", metadata: ["token": "\(token)"])
        case .health(let health): self.onHealthChange(health)
        case .diskFull(let isFull): self.logDiskSpace(isFull: isFull)
        case .healed(let token):
            self.log.notice("repaired a corrupt record", metadata: ["token": "\(token)"])
        case .refilled:
            self.log.notice("finished rebuilding the data from the other nodes")
        case .gapsClosed: self.log.notice("finished repairing the store")
        case .dotClash(let token):
            self.log.error(
                "two different values of a key have the same write ID (dot)", metadata: ["token": "\(token)"])
        case .duplicateIdentity(let address):
            self.onDuplicateIdentity(address)
        case .diskIsBehind: self.onDiskIsBehind()
        case .left:
            self.log.notice("node has left the cluster and is shutting down")
            let bound = NIOLoopBound(self, eventLoop: self.loop)
            self.loop.assumeIsolated().execute { bound.value.beginStop() }
        case .drained:
            self.noteDrained()
        case .clock(_, let name, let ahead): self.noteClock(of: name, ahead: ahead)
        case .clocksDisagree(let isRefusing): self.noteClockDispute(isRefusing)
        case .strictRedis(let isOn, let overridesOption): self.logStrictRedis(isOn, overridesOption: overridesOption)
        case .keptStrict(let name): self.logKeptStrict(for: name)
        case .accessMode(let mode):
            self.log.notice("authentication mode changed", metadata: ["mode": "\(mode.text)"])
            self.refreshAccess()
            self.noteMembers()
            self.redis.onRightsChange()
        case .user(let name, let isEnabled):
            self.log.notice("user changed", metadata: ["user": "\(name)", "enabled": "\(isEnabled)"])
            self.refreshAccess()
            self.redis.onRightsChange()
        case .region(let region, let news):
            self.log.notice("region status changed", metadata: ["region": "\(region)", "news": "\(news)"])
        case .linkChanged(let change): self.auditLink(change)
        case .published(let channel, let message): self.redis.publishInRegion(message, on: channel)
        case .collecting(let marks): self.redis.onCollecting(marks)
        case .expired(let names): self.redis.onExpired(names)
        case .stored(let name, let digest, let expiry):
            self.redis.onStored(name, digest: digest, unindexedExpiry: expiry)
        case .changed(let change): self.redis.onChange(change)
        case .slow(let slow):
            self.notice("slow request", self.metadata(of: slow))
            // Log only the token, because the key may be sensitive.
            let words = [
                ByteBuffer(string: slow.operation.rawValue), slow.bucket, ByteBuffer(string: "token \(slow.token)"),
            ]
            self.redis.slowLog.note(request: words, took: slow.total, at: self.clusterTime)
        }
    }

    private func logDiskSpace(isFull: Bool) {
        if isFull {
            self.log.error("disk is full: refusing writes except deletes and removals; free some space or add a node")
        } else {
            self.log.notice("disk has free space again; accepting writes")
        }
    }

    /// The name of a member, or its ID if this node does not know it.
    func called(_ node: NodeID) -> String { self.member(node)?.name ?? node.description }

    /// Logs a change in a member's liveness. The message names that member, because the log field `name` is the local
    /// node.
    private func logLiveness(_ liveness: Liveness, of node: NodeID) {
        let state =
            switch liveness {
            case .alive: "is up"
            case .suspect: "is not responding and may be down"
            case .dead: "is down"
            }
        let name = self.called(node)
        var metadata: Logger.Metadata = ["member": "\(node)", "member_name": "\(name)", "liveness": "\(liveness)"]
        metadata["address"] = self.member(node).map { "\($0.address)" }
        self.log.notice("node \(name) \(state)", metadata: metadata)
    }

    private func logStrictRedis(_ isOn: Bool, overridesOption: Bool) {
        let state = "strict-redis is \(isOn ? "on" : "off") for the cluster"
        guard overridesOption else { return self.log.notice("\(state)") }
        let option = isOn ? "off" : "on"
        let advice = "run 'gyre strict-redis \(option)' to change it"
        self.log.warning("\(state), which overrides --strict-redis \(option) of node \(self.name); \(advice)")
    }

    private func logKeptStrict(for database: BucketName?) {
        let change = database.map { "removed sloppy=on from \(String(buffer: $0.bytes))" } ?? "turned strict-redis on"
        let reason = "the upgrade would otherwise end strict mode in this cluster of at most N nodes"
        self.log.warning("\(change), because \(reason); to use available mode, repeat the setting after the upgrade")
    }

    /// The log fields of a slow request, extended with the names of its owners.
    private func metadata(of slow: SlowRequest) -> Logger.Metadata {
        var metadata = slow.metadata
        metadata["owner_names"] = "\(slow.asked.map(self.called).joined(separator: ","))"
        return metadata
    }
}
