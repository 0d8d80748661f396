import GyreBase
import GyreMembership
import GyreMessages
import GyreNode
import GyreRedis
import Logging
import NIOCore

/// What the node tells its operator, and what the shell does about it.
extension NodeShell {
    func onEvent(_ event: NodeEvent) {
        switch event {
        case .normal:
            self.log.info("node is a normal member")
        case .member(let node, let liveness):
            self.log.notice("member changed", metadata: ["member": "\(node)", "liveness": "\(liveness)"])
            self.warnOfNamesake(self.member(node), of: self.name)
        case .ring(let hash, let members):
            self.log.info("ring changed", metadata: ["hash": "\(hexadecimal(hash))", "members": "\(members)"])
            self.noteReplicas()
        case .corruptRecord(let token):
            self.log.warning("corrupt record found, fetching it from other replicas", metadata: ["token": "\(token)"])
        case .diskFull(let isFull):
            if isFull {
                self.log.error(
                    "disk is full, and writes are refused: make room or add a node; deletes and removals still work")
            } else {
                self.log.notice("disk has room again, writes are accepted")
            }
        case .healed(let token):
            self.log.notice("corrupt record healed", metadata: ["token": "\(token)"])
        case .refilled:
            self.log.notice("lost disk is rebuilt")
        case .dotClash(let token):
            self.log.error("one dot names two values", metadata: ["token": "\(token)"])
        case .duplicateIdentity(let address):
            self.onDuplicateIdentity(address)
        case .diskIsBehind: self.onDiskIsBehind()
        case .left:
            self.log.notice("node has left the cluster and stops")
            let bound = NIOLoopBound(self, eventLoop: self.loop)
            self.loop.assumeIsolated().execute { bound.value.beginStop() }
        case .drained:
            self.noteDrained()
        case .clock(_, let name, let ahead): self.noteClock(of: name, ahead: ahead)
        case .clocksDisagree(let isRefusing): self.noteClockDispute(isRefusing)
        case .accessMode(let mode):
            self.log.notice("access mode changed", metadata: ["mode": "\(mode.text)"])
            self.refreshAccess()
        case .user(let name, let isEnabled):
            self.log.notice("user changed", metadata: ["user": "\(name)", "enabled": "\(isEnabled)"])
            self.refreshAccess()
        case .region(let region, let news):
            self.log.notice("region changed", metadata: ["region": "\(region)", "news": "\(news)"])
        case .published(let channel, let message): self.redis.publishInRegion(message, on: channel)
        case .collecting(let marks): self.redis.onCollecting(marks)
        case .expired(let names): self.redis.onExpired(names)
        case .changed(let change): self.redis.onChange(change)
        case .slow(let slow):
            self.notice("slow request", slow.metadata)
            self.slowLog.note(slow, at: self.clusterTime)
        }
    }
}
