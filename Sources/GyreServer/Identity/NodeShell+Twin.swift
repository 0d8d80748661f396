import GyreBase
import GyreMembership
import GyreMessages
import Logging

/// Another process that uses this node's identity.
extension NodeShell {
    /// What another process under this identity is told.
    var asTwin: TwinRefusal {
        TwinRefusal(startedAt: self.startedAt, address: self.identity.address, process: self.processNumber)
    }

    /// Another process uses this identity and says that it is at `address`: it is asked when it started, once a second
    /// at most, whatever strangers may claim.
    func noteTwin(at address: PeerAddress) {
        self.twinAt = self.now.instant
        self.notice("another process is using this node's identity", ["address": "\(address)"], level: .error)
        guard self.now.instant >= self.twinDialAt else { return }
        self.twinDialAt = self.now.instant.advanced(by: .seconds(1))
        self.dial(address)
    }

    /// A process under this identity has answered: the one that started later ends, since a dot is issued once.
    /// True if it is this very process, which did not know its own dial again: a proxy or address translation is between.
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
