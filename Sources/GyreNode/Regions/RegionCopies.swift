import GyreBase
import GyreMessages
import GyreStorage
import NIOCore

/// Detects nodes of other regions that run on copies of disks (docs/internals/regions.md). A copy has the IDs of its
/// original, so only its address, its incarnation and its dot ceiling (the end of its leased dots) tell them apart.
extension Node {
    /// Why a node of a linked region is refused, and whether its whole region must unlink itself.
    struct CopyObjection {
        let reason: String
        var cause: RemovalCause?
    }

    /// The maximum number of other processes with the same node ID that are remembered for one connection.
    private static let rivalsMax = 8

    /// Stores the current incarnation. This must precede its first dot lease, or a crash could hide that the disk was
    /// restored from a copy.
    mutating func storeIncarnation() {
        guard let document = self.regions.startDocument.take() else { return }
        self.store(.keep(self.diskTag(.region(.isIncarnationStored)), document: .regions, document.fieldBytes))
    }

    /// Returns the reason to refuse the sender of `hello` as a possible copy. Returns nil if it is the only process of
    /// its node, and its disk has everything that the node has reported before.
    mutating func copyObjection(to hello: LinkHello) -> CopyObjection? {
        self.rivalObjection(to: hello) ?? self.diskObjection(to: hello)
    }

    /// Returns the reason to refuse the sender of `hello` if another process of its node is connected.
    mutating func rivalObjection(to hello: LinkHello) -> CopyObjection? {
        guard let open = self.regions[hello.region]?.connection(to: hello.node),
            open.hello?.incarnation != hello.incarnation
        else { return nil }
        return self.objection(toRival: hello.incarnation, of: open)
    }

    /// Returns the reason to refuse the sender of `hello` if its disk lacks something that its node has reported.
    mutating func diskObjection(to hello: LinkHello) -> CopyObjection? {
        guard let remote = self.regions[hello.region],
            let known = remote.note.nodes.first(where: { $0.member.node == hello.node }),
            known.isAhead(of: hello.incarnations)
        else { return nil }
        let disk = "the disk of \(known.member.name) in region \(remote.record.region) was restored from an older copy"
        // If another node of that region has stayed connected since the sender's last report, that node was not
        // restored, so only the sender needs to be reset.
        let reportedAt = remote.pingedAt[hello.node]
        let isAlone = remote.connections.contains { open in reportedAt.map { open.openedAt < $0 } ?? false }
        let objection =
            isAlone
            ? CopyObjection(reason: "\(disk); move that node's store directory away and restart the node")
            : CopyObjection(
                reason: "\(disk); remove the region, then add it again with empty data directories", cause: .putBack)
        self.regions.faults[known.member.address] = objection.reason
        return objection
    }

    /// Refuses a second process (the rival) of a node that is already connected.
    ///
    /// The rival is a copy if the connected process has answered a ping that was sent after the rival's first hello,
    /// because both then ran at the same time. If the node has merely restarted, the old connection falls silent and is
    /// closed.
    private mutating func objection(toRival incarnation: UInt64, of open: RemoteConnection) -> CopyObjection {
        let reason = "region \(self.regions.name) is still connected to another process that has this node's identity"
        if let firstHello = open.rivals[incarnation] {
            return CopyObjection(reason: reason, cause: open.answeredPing > firstHello ? .copy : nil)
        }
        if open.rivals.count >= Self.rivalsMax { open.rivals = [:] }
        open.rivals[incarnation] = self.now.instant
        return CopyObjection(reason: reason)
    }

    /// Closes the connection of a copy, and tells it why.
    mutating func refuse(_ connection: RemoteConnection, _ objection: CopyObjection) {
        guard let cause = objection.cause, let own = self.regions.own else {
            return self.refuse(connection, objection.reason)
        }
        self.say(.region(.copyRefused(reason: objection.reason, by: own.name, cause)), over: connection)
        self.close(connection, fault: objection.reason)
    }
}
