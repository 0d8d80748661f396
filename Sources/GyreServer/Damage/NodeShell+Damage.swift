import GyreBase
import GyreLevelDB
import GyreMembership
import GyreMessages
import GyreNode
import GyreStorage
import Logging
import NIOCore

/// The shell's part in repairing the store (docs/internals/damage.md).
struct RepairState {
    var membersFile: NoteFile?
    var carriedSettings: CarriedSettings?
    /// Why the node does not restart to repair its store; nil if it does.
    var obstacle: String? = "this server cannot restart itself"
    /// Whether the node is stopping in order to start again.
    var isRestarting = false
    /// The note that was written last.
    var note: MembersNote?
    var hasDamagedTables: () -> Bool = { false }
    var hasUnsavedFile: () -> Bool = { false }
    var setScrubPeriod: (TimeSpan) -> Void = { _ in }
}

extension NodeShell {
    func onAlarm(_ alarm: StoreAlarm) {
        switch alarm {
        case .logReplaced:
            self.log.error(
                "the write-ahead log was deleted or damaged; saved its contents from memory, so nothing is lost")
        case .fileRestored(let name):
            self.log.error(
                "a file was deleted or damaged; wrote it again, so nothing is lost", metadata: ["file": "\(name)"])
        case .fileUnsaved(let name, let reason):
            self.log.error(
                "a file was deleted, and cannot be written again yet; do not stop this node until that has succeeded",
                metadata: ["file": "\(name)", "reason": "\(reason)"])
        case .lostValues(let file, let tokens):
            self.log.error(
                "a value file is missing or truncated; fetching its records from other replicas",
                metadata: ["file": "\(file)", "records": "\(tokens.count)"])
            self.deliver(.lostValues(tokens))
        case .mustReopen(let reason):
            guard self.stop == nil else { return }
            if let obstacle = self.repair.obstacle {
                return self.log.error(
                    "the store is damaged", metadata: ["reason": "\(reason)", "advice": "\(obstacle)"])
            }
            self.log.error("the store is damaged; restarting to repair it", metadata: ["reason": "\(reason)"])
            self.noteRestart()
            self.beginStop()
        }
    }

    /// Stops the node after a disk failure. The store sends no more replies, so nothing further is acknowledged.
    func onStorageFailure(_ failure: StorageFailure) {
        let isDamaged = self.repair.hasDamagedTables()
        if isDamaged, self.repair.obstacle == nil, self.stop == nil || self.repair.isRestarting {
            return self.restartAtOnce("the store is damaged; restarting to repair it", reason: "\(failure)")
        }
        let advice =
            isDamaged ? self.repair.obstacle ?? "restart the node, which then repairs its store" : failure.advice
        self.log.critical("storage failed", metadata: ["reason": "\(failure)", "advice": "\(advice)"])
        self.finish(.failure(ServerError.storage("storage failed: \(failure); \(advice)")))
    }

    /// Stops the node, because its disk is an outdated copy. No peer was available to detect that at startup.
    func onDiskIsBehind() {
        do { try self.notes?.storeIsBehind() } catch { return self.end("\(error)") }
        let reason = "this node's disk was restored from an older copy, or has lost its latest writes"
        guard self.repair.obstacle != nil else {
            return self.restartAtOnce("restarting to repair the store", reason: reason)
        }
        self.end(
            "\(reason). Restart the node. It then moves the old store aside, gets a new identity, keeps its position in "
                + "the ring and is rebuilt from the other nodes.")
    }

    private func noteRestart() {
        self.repair.isRestarting = true
        if let settings = self.settings.inForce { self.repair.carriedSettings?.save(settings.allChanges) }
    }

    private func restartAtOnce(_ message: Logger.Message, reason: String) {
        self.log.error(message, metadata: ["reason": "\(reason)"])
        self.noteRestart()
        self.finish(.success(()))
    }

    /// Keeps the file `members` up to date.
    func noteMembers() {
        let others = self.members.filter { $0.node != self.identity.node && $0.state != .removed }
        let note = MembersNote(addresses: others.map(\.address), isOpen: self.access.mode != .on)
        guard note != self.repair.note, let file = self.repair.membersFile else { return }
        self.repair.note = note
        let log = self.log
        note.write(to: file) { log.warning("cannot write the file 'members' in the data directory") }
    }
}
