import GyreBase
import GyreLevelDB
import GyreMembership
import GyreStorage
import Logging
import NIOCore

/// What a running node writes in its data directory beside the store.
struct DirectoryNotes {
    /// Has the next start set the store aside.
    let storeWasPutBack: () throws -> Void
    /// Says whose place the node has; nil for its own.
    let place: (NodeID?) throws -> Void
    /// Says what a program must read to open the directory.
    let format: (FormatVersion) throws -> Void
    /// Records the cluster ID.
    let clusterID: (ClusterID?) throws -> Void
    /// Says what keys are placed by, and the N that was said last.
    let numbers: (RingNumbers) throws -> Void
    var replicas: Int
    var upgrades: FormatUpgrades
}

extension NodeShell {
    /// Notes on disk that the node takes part; if that is in doubt, asks those it has met since it started.
    func continuePresence() {
        guard self.isServing, self.stop == nil else { return }
        if let document = self.presence.due(at: self.now, every: self.limits.presenceInterval) {
            // The node waits for no answer to this one either.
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

    /// The disk was put back from a copy, and nobody could say so when the node started. It must not go on with it.
    func onDiskIsBehind() {
        var reason =
            "this node's disk was restored from an older copy. Restart the node. It then moves the old store aside, "
            + "gets a new identity, keeps its position in the ring and is rebuilt from the other nodes."
        do { try self.notes?.storeWasPutBack() } catch { reason = "\(error)" }
        self.end(reason)
    }

    func end(_ reason: String) {
        self.log.critical("node is shutting down", metadata: ["reason": "\(reason)"])
        self.finish(.failure(ServerError.refused(reason)))
    }

    /// Keeps whose place this node has before anybody else hears of it. Blocks for one small file, once in the life of a disk.
    func notePlace(of old: NodeID?) {
        do { try self.notes?.place(old) } catch { return self.end("\(error)") }
        if let old {
            self.log.notice(
                "replacing the dead node that was also named \(self.name)", metadata: ["previous": "\(old)"])
        } else {
            self.log.warning("the previous node named \(self.name) is running again, so this node does not replace it")
        }
    }

    /// Keeps programs that do not read `format` from opening the directory, before anything of that form is in it. Blocks for one small
    /// file, once for each version.
    func keepFormat(_ format: FormatVersion) {
        do { try self.notes?.format(format) } catch { return self.end("\(error)") }
        let supported = self.members.filter { $0.state != .removed }.map(\.format).min() ?? format
        guard let target = self.notes?.upgrades.announce(format, supportedByAll: supported) else { return }
        let older = target.firstRelease.map { "versions before \($0)" } ?? "older versions"
        self.log.notice(
            "upgrading the data directory to format \(target); \(older) can no longer open it",
            metadata: ["format": "\(target)"])
    }

    /// A living node keeps its name and its place, whoever starts under that name later; both say so.
    func warnOfNamesake(_ record: MemberRecord?, of name: String) {
        guard let record, record.name == name, record.state != .removed, record.liveness == .alive else { return }
        self.log.warning(
            "another running node is also named \(name); restart one of them with a different --name",
            metadata: ["node": "\(record.node)", "address": "\(record.address)"])
    }

    /// A node can meet itself under another name of its address, which is no reason to alarm anybody.
    func onDuplicateIdentity(_ address: PeerAddress) {
        if self.linksByAddress[address]?.isLoop == true || address == self.identity.address {
            self.log.info("a seed address refers to this node itself", metadata: ["address": "\(address)"])
            return
        }
        self.notice("another process may be using this node's identity", ["address": "\(address)"], level: .error)
    }

    /// The disk failed: nothing is acknowledged any more, since it answers no more, and the process must end.
    func onStorageFailure(_ failure: StorageFailure) {
        self.log.critical("storage failed", metadata: ["reason": "\(failure)", "advice": "\(failure.advice)"])
        self.finish(.failure(ServerError.storage("storage failed: \(failure); \(failure.advice)")))
    }
}
