import GyreAdmin
import GyreBase
import GyreMembership
import GyreMessages
import GyreNode
import GyreSecurity
import GyreTLS

/// The parts of a node's status that only its process knows.
struct ProcessStatus {
    private let shell: NodeShell

    init(_ shell: NodeShell) { self.shell = shell }

    /// Adds those parts to the status that `Node` has reported.
    func completing(_ status: NodeStatus) -> NodeStatus {
        var status = status
        status.damage.hasUnsavedFile = self.shell.repair.hasUnsavedFile()
        status.collections = self.shell.usage.status
        status.process = self.process
        status.security = self.security
        status.counters.merge(self.shell.counters.named) { $1 }
        return status
    }

    /// The seeds and the number of founders that the node waits for before it founds a cluster.
    var foundingWait: FoundingQuestion.Answer {
        guard self.shell.node.isFounder else { return FoundingQuestion.Answer(seeds: [], foundersMin: nil) }
        return FoundingQuestion.Answer(
            seeds: self.shell.node.awaitedSeeds.map(\.description), foundersMin: self.shell.node.awaitedFounderCount)
    }

    var regions: RegionsQuestion.Answer {
        RegionsQuestion.Answer(
            region: self.shell.node.regionName, links: self.shell.node.linkFigures,
            removal: self.shell.node.regionRemoval, hasLinksOff: self.shell.node.hasLinksOff)
    }

    private var process: NodeStatus.Process {
        let shell = self.shell
        var process = NodeStatus.Process()
        process.connections = shell.connections.count
        process.hasLinkFaults = !shell.linkFaults.isEmpty
        process.hasRegion = !shell.node.regionName.isEmpty
        process.hasBackups = shell.backupNote?.monitor.ledger.isEmpty == false
        process.waitsForFounders = self.foundingWait.isWaiting
        process.isStopping = shell.orchestration.isAboutToStop
        process.isIdentityInUse = shell.twinAt.map { shell.now.instant.since($0) < .seconds(60) } ?? false
        process.shedsClients = shell.shedsClients
        process.presentSince = shell.presence.since(at: shell.now.wall)
        return process
    }

    private var security: NodeStatus.Security {
        let shell = self.shell
        var security = NodeStatus.Security()
        security.isOpenWithoutTLS = shell.isOpenWithoutTLS
        security.isOpenWithoutLogin = shell.isOpenWithoutLogin
        security.ignoresDefaultUser = shell.access.mode == .off && shell.hasStandardUser
        security.lacksSeccomp = shell.runsScripts && !ScriptProcess.hasSeccomp
        security.certificate = shell.tls.map { tls in
            NodeStatus.Certificate(
                expires: tls.expires, renewalDue: tls.renewal.due, authorityExpires: tls.renewal.authorityEnd,
                failedRenewals: tls.failures)
        }
        return security
    }
}
