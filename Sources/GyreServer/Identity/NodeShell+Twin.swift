import GyreBase
import GyreMembership
import GyreMessages
import Logging

/// Handles a twin, which is another process that uses this node's identity.
extension NodeShell {
    /// The handshake refusal that this node sends to a twin.
    var asTwin: TwinRefusal {
        TwinRefusal(startedAt: self.startedAt, address: self.identity.address, process: self.processNumber)
    }

    /// Dials a twin that claims to be at `address`, to learn when it started. The claim is untrusted, so this dials at
    /// most once a second.
    func noteTwin(at address: PeerAddress) {
        self.twinAt = self.now.instant
        self.notice("another process is using this node's identity", ["address": "\(address)"], level: .error)
        guard self.now.instant >= self.twinDialAt else { return }
        self.twinDialAt = self.now.instant.advanced(by: .seconds(1))
        self.dial(address)
    }

    /// Handles a handshake refusal from a twin. The process that started later exits, because two processes with one
    /// identity would issue the same dots. Returns true if there is no twin: this process has dialed itself through a
    /// proxy or NAT.
    func onTwin(_ twin: TwinRefusal) -> Bool {
        if twin.process == self.processNumber {
            self.twinAt = nil
            return true
        }
        self.twinAt = self.now.instant
        guard twin < self.asTwin else {
            self.notice(
                "another process is using this node's identity and must be stopped", ["address": "\(twin.address)"],
                level: .error)
            return false
        }
        let reason =
            "another process with this node's identity is already running at \(twin.address); "
            + "stop one of the two processes, and give each node its own --data directory instead of a copy"
        self.log.critical("node is shutting down", metadata: ["reason": "\(reason)"])
        self.finish(.failure(ServerError.refused(reason)))
        return false
    }
}
