import GyreBase
import GyreLevelDB
import GyreMembership
import GyreStorage
import Logging
import NIOCore

/// The metadata that a running node writes to its data directory, outside the store.
struct DirectoryNotes {
    /// Marks the store as an outdated copy, so that the next start decides whether to rebuild it.
    let storeIsBehind: () throws -> Void
    /// Changes `identity.json`.
    let identity: ((inout NodeIdentity) -> Void) throws -> Void
    /// The N that was recorded last.
    var replicas: Int
    /// Whether the directory had no ring and no keys when the node started.
    let isNewDirectory: Bool
}

extension NodeShell {
    /// Records on disk that the node is taking part in the cluster. If no peer has yet confirmed that the node may
    /// return after its absence, this asks the connected peers.
    func continuePresence() {
        guard self.isServing, self.stop == nil else { return }
        if let document = self.presence.due(at: self.now, every: self.limits.presenceInterval) {
            // The node expects no reply to this write, so it has a tag that the node never issues.
            self.store(.keep(StorageTag(rawValue: .max), document: .presence, document))
        }
        guard let check = self.presence.question(), !self.links.isEmpty else { return }
        self.presence.isAsking = true
        let (addresses, now, loop) = (Array(self.linksByAddress.keys), self.now.wall, self.loop)
        let bound = NIOLoopBound(self, eventLoop: loop)
        loop.makeFutureWithTask { try await check.runLate(asking: addresses, at: now, on: loop) }
            .whenComplete { bound.value.onPresence($0) }
    }

    private func onPresence(_ answer: Result<Bool, any Error>) {
        self.presence.isAsking = false
        switch answer {
        case .success(let isAnswered): if isAnswered { self.presence.isConfirmed = true }
        case .failure(let error):
            self.log.critical("node is shutting down", metadata: ["reason": "\(error)"])
            self.finish(.failure(error))
        }
    }

    func end(_ reason: String) {
        self.log.critical("node is shutting down", metadata: ["reason": "\(reason)"])
        self.finish(.failure(ServerError.refused(reason)))
    }

    /// Records which node this node replaces, before any other node learns of it. This blocks to write one small file,
    /// once in the lifetime of a disk.
    func notePlace(of old: NodeID?) {
        do { try self.notes?.identity { $0.replaces = old } } catch { return self.end("\(error)") }
        if let old {
            let name = self.member(old)?.name ?? self.name
            self.log.notice(
                "replacing the dead node \(name == self.name ? "that was also named " : "")\(name)",
                metadata: ["previous": "\(old)"])
        } else {
            self.log.warning(
                "canceled the takeover: the node that \(self.name) was replacing is running again or has another successor"
            )
        }
    }

    /// Warns if a running member has this node's name. The running node keeps its name and ring position, and both
    /// nodes log the warning.
    func warnOfNamesake(_ record: MemberRecord?, of name: String) {
        guard let record, record.name == name, record.state != .removed, record.liveness == .alive else { return }
        // After a quick rebuild, gossip still lists this node's previous identity as running.
        guard record.address != self.member(self.identity.node)?.address else { return }
        self.log.warning(
            "another running node is also named \(name); restart one of them with a different --name",
            metadata: ["node": "\(record.node)", "address": "\(record.address)"])
    }

    /// Logs a duplicate identity. It is harmless if the node has only reached itself under another form of its address.
    func onDuplicateIdentity(_ address: PeerAddress) {
        if self.linksByAddress[address]?.isLoop == true || address == self.identity.address {
            self.log.info("a seed address refers to this node itself", metadata: ["address": "\(address)"])
            return
        }
        self.notice("another process may be using this node's identity", ["address": "\(address)"], level: .error)
    }
}
