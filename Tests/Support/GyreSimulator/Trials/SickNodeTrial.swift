import GyreBase
import GyreMembership

/// A cluster under load in which the last node, or every node, has a fault for a while.
///
/// The targets are:
///
/// - No command that is sent at least one second after the fault fails, and the p99 of each kind of command is at most
///   twice its p99 before the fault. This does not apply to `cut-off`. A command that is queued behind a failed write
///   of that first second may be refused without running.
/// - The sick node reports its fault within 15 s, and sheds its clients. The other nodes learn of the fault in the same
///   time, unless the node is cut off, and never report a fault of their own.
/// - Within 30 s after the fault ends, all nodes are healthy and no node considers a peer slow.
///
/// If all nodes have the same fault, none may shed its clients, and all must recover.
package struct SickNodeTrial: Sendable {
    /// The name for `gyre-simulate --trial`.
    package let name: String
    let sickness: Sickness
    /// The fault that the last node must report. Nil if all nodes are sick, in which case none may direct its clients
    /// elsewhere.
    let expectedFault: HealthFault?
    var nodeCount = 5
    var isStrict = false
    var commands: [TrialCommand] = [.get, .set, .increment, .transaction]

    /// Every trial.
    package static var all: [SickNodeTrial] {
        let hungDisk = Sickness.hungDisk(blocksReads: false)
        let slowDisk = Sickness.slowDisk(sync: .milliseconds(100))
        let slowLink = Sickness.slowLink(delay: .milliseconds(300))
        let pauses = Sickness.pauses(length: .milliseconds(500), period: .seconds(1))
        let available = [
            Self(name: "hung-disk", sickness: hungDisk, expectedFault: .stalledDisk),
            Self(name: "slow-disk", sickness: slowDisk, expectedFault: .slowDisk),
            Self(name: "slow-link", sickness: slowLink, expectedFault: .slowNetwork),
            Self(name: "pauses", sickness: pauses, expectedFault: .pauses),
        ]
        let strict = available.map {
            Self(name: "\($0.name)-strict", sickness: $0.sickness, expectedFault: $0.expectedFault, isStrict: true)
        }
        let others = [
            Self(
                name: "slow-link-of-three", sickness: slowLink, expectedFault: .slowNetwork, nodeCount: 3,
                commands: [.multipleSet]),
            Self(name: "cut-off", sickness: .isolation, expectedFault: .isolated),
            Self(name: "all-hung-disks", sickness: hungDisk, expectedFault: nil),
            Self(name: "all-slow-disks", sickness: slowDisk, expectedFault: nil),
            Self(name: "all-slow-links", sickness: slowLink, expectedFault: nil),
        ]
        return available + strict + others
    }

    /// The nodes that get the fault.
    var sickNodes: Range<Int> { (self.expectedFault == nil ? 0 : self.nodeCount - 1)..<self.nodeCount }

    /// Whether the targets for errors and latency apply.
    var protectsClients: Bool { self.expectedFault != nil && self.sickness != .isolation }

    /// Runs the trial. A violated invariant is one of the failures in the report.
    package func run(seed: UInt64) -> TrialReport {
        do {
            return try SickNodeRun(self, seed: seed).run()
        } catch {
            return TrialReport(failures: ["\(error)"])
        }
    }
}
