import GyreBase
package import GyreNode

/// A family of faults that a run may draw from; the names are those of `gyre-simulate --faults`.
///
/// To add a fault, add a case to `FaultClass`, inject it in `SimWorld.strike` (which `SimWorld.onFault` calls), and end
/// it in `heal`. If it lasts on one machine, make it a case of `Sickness`.
package enum FaultClass: String, Hashable, Sendable, CaseIterable, Comparable {
    /// Loss, duplication, reordering, delay, resets and partitions of every shape.
    case network
    /// Processes are killed. Data that they wrote to the operating system survives.
    case crash
    /// Nodes lose power, and with it some or all of their unsynced writes.
    case power
    /// Records are corrupted on one node's disk, or that node loses its whole disk.
    case disk
    /// Wall clocks jump.
    case clock
    /// Nodes join, leave and are replaced.
    case membership
    /// Operators raise and lower N.
    case replicas
    /// Nodes start at an older format and are restarted one by one with the newest. Sometimes one is rolled back.
    case upgrade
    /// Processes are paused for up to several seconds while their clocks keep running. The mixed workload does not
    /// support this family.
    case pause
    /// Every sync of one disk is slow for a while.
    case slowDisk = "slow-disk"
    /// A disk completes no sync for a while, and sometimes no read.
    case hungDisk = "hung-disk"
    /// All messages to and from one node are delayed for a while.
    case slowLink = "slow-link"
    /// A process is paused again and again for a while.
    case repeatedPause = "repeated-pause"
    /// A node stays down for up to several minutes.
    case absence
    /// A disk is full for a while.
    case fullDisk = "full-disk"
    /// Some or all nodes are stopped cleanly, and started again.
    case shutdown
    /// Two clusters are founded, wiped and upgraded, and their nodes swap addresses. These runs use `IdentityWorld`,
    /// and choose their other faults themselves.
    case addresses
    /// The nodes of one ring change learn each other's marks in any order, while the change is canceled and nodes are
    /// removed or lose their disks. These runs use `MarkWorld`.
    case marks

    /// The families that every workload can combine in one run. `--faults all` names these.
    package static let ofOneCluster = Self.allCases.filter {
        !([.addresses, .marks, .pause] + Self.byName).contains($0)
    }

    /// The families that occur only if `--faults` names them, and then in every run.
    package static let byName: [FaultClass] = [.fullDisk, .shutdown]

    /// The link and machine faults that do not change the cluster's configuration, in a fixed order.
    package static let ofMachines: [FaultClass] = [.network, .crash, .power, .clock, .disk]

    /// The families that cause a `Sickness` (a lasting fault on one machine), in a fixed order.
    package static let ofSickness: [FaultClass] = [.slowDisk, .hungDisk, .slowLink, .repeatedPause, .absence]

    /// Orders by name.
    package static func < (a: Self, b: Self) -> Bool { a.rawValue < b.rawValue }
}

/// The behavior of a run's clients. The names are those of `gyre-simulate --workload`.
package enum WorkloadKind: String, Hashable, Sendable, CaseIterable {
    /// Puts, gets and deletes with any quorums, and in some runs listings, races, users and Redis commands.
    case mixed
    /// The same with index terms and queries, usually in an ordered bucket, and without upgrades.
    case ordered
    /// Only Redis clients of a strict database, whose history must be linearizable.
    case strict
    /// Redis clients that move money, keys and jobs, and backups that must be consistent.
    case backup
}

/// An invalid option that prevents a run from starting.
package enum SimulationError: Error, Equatable, Sendable {
    /// The cluster is too small or too large.
    case nodes(Int, least: Int, most: Int)
    /// The run is too short or too long.
    case virtualSeconds(Int, least: Int, most: Int)
}

/// The fixed parameters of a run. Everything else is drawn from the seed.
package struct SimulationOptions: Hashable, Sendable {
    /// The smallest and the largest cluster.
    package static let nodesRange = 1...100
    /// The cluster sizes that a seed can draw, and that scenarios and regions may have.
    package static let smallNodesRange = 1...7
    /// The shortest and the longest run.
    package static let virtualSecondsRange = 1...86_400

    /// The seed from which all random choices are derived.
    package var seed: UInt64
    /// The number of nodes. If it is nil, it is drawn from the seed.
    package var nodes: Int?
    /// The number of regions, up to 3.
    package var regions = 1
    /// The duration of the phase with clients and faults.
    package var virtualSeconds: Int
    /// The families of faults that the seed may draw from.
    package var faults: Set<FaultClass>
    /// A bug to inject, to prove that the checkers detect it.
    package var plantedBug: PlantedBug?
    package var workload = WorkloadKind.mixed
    /// The key whose messages and disk operations are traced.
    package var tracedKey: String?

    /// Whether all fault families are enabled, in which case the disruptive ones occur in only some runs. The families
    /// in `ofSickness` need not be enabled, so that a recorded `--faults` list without them still reproduces its runs.
    var hasAllFaults: Bool {
        FaultClass.ofOneCluster.allSatisfy { self.faults.contains($0) || FaultClass.ofSickness.contains($0) }
    }

    /// Throws if the number of nodes or the duration is out of range.
    package init(
        seed: UInt64, nodes: Int? = nil, virtualSeconds: Int = 60, faults: Set<FaultClass>,
        plantedBug: PlantedBug? = nil
    ) throws(SimulationError) {
        if let nodes, !Self.nodesRange.contains(nodes) {
            throw .nodes(nodes, least: Self.nodesRange.lowerBound, most: Self.nodesRange.upperBound)
        }
        guard Self.virtualSecondsRange.contains(virtualSeconds) else {
            let range = Self.virtualSecondsRange
            throw .virtualSeconds(virtualSeconds, least: range.lowerBound, most: range.upperBound)
        }
        self.seed = seed
        self.nodes = nodes
        self.virtualSeconds = virtualSeconds
        self.faults = faults
        self.plantedBug = plantedBug
    }
}

/// An invariant that a run violated.
package struct Violation: Error, Hashable, Sendable, CustomStringConvertible {
    /// The invariant's number in `docs/internals/testing.md`, such as `INV 1b`.
    package let invariant: String
    /// A description of the violation, with the key, dots and nodes involved.
    package let message: String

    package init(_ invariant: String, _ message: String) {
        self.invariant = invariant
        self.message = message
    }

    package var description: String { "\(self.invariant): \(self.message)" }
}

/// A rare event that a batch of runs should reach. A mark that no seed of a nightly batch reaches is a coverage gap.
package enum CoverageMark: String, Hashable, Sendable, CaseIterable, Comparable {
    /// A write was stored.
    case writeStored
    /// A listing was read to its end.
    case listedWhole
    /// A query within one group was read to its end.
    case queriedOneGroup
    /// A query that spans groups was read to its end.
    case queriedAllGroups
    /// A query of a secondary index was read to its end.
    case queriedTerms
    /// A bucket clear ran to completion.
    case clearedWhole
    /// One client won a `Race` for a key, and another was told that it had lost.
    case raceDecided
    /// A counter's final value included all acknowledged increments.
    case counted
    /// Members were added to and removed from a collection, and its final contents were correct.
    case gathered
    /// A collection was stored as a journal at the end of the run.
    case appended
    /// A string was stored as a journal at the end of the run, and had all acknowledged writes.
    case patched
    /// A client popped an element from a queue.
    case popped
    /// A list was stored in segments at the end of the run.
    case sealed
    /// Multi-key transactions were checked to be serializable.
    case serialized
    /// A reader verified the balances of the `Bank` accounts after transfers.
    case audited
    /// A transaction needed recovery.
    case recovered
    /// A write had begun but did not reach its quorum, so its outcome was unknown.
    case writeUnknown
    /// An operation was refused because too few replicas could be reached.
    case unavailable
    /// A read returned more than one sibling.
    case siblingsRead
    /// A read returned a tombstone.
    case tombstoneRead
    /// A put used a context that was not the newest its client had.
    case staleContextUsed
    /// A client retried an operation.
    case retried
    /// A node sent a record to a stale replica.
    case readRepaired
    /// A node forwarded an operation to an owner.
    case forwarded
    /// A process was killed with unsynced writes, which survived.
    case killKeptStaged
    /// A power cut lost written bytes.
    case powerCutLostStaged
    /// A power cut lost some batches of written bytes and kept others.
    case powerCutTornQueue
    /// A power cut undid the merge of a committed transaction.
    case powerCutLostMerge
    /// A message arrived on a connection that was already replaced.
    case staleConnection
    /// A new connection replaced one that a node still considered open, and the node was not told that the old one had
    /// closed.
    case connectionReplaced
    /// A member was declared dead.
    case declaredDead
    /// A dot was lost before any node other than its coordinator saw it.
    case dotLost
    /// A wall clock jumped back.
    case clockJumpedBack
    /// A node reported that a particular node's clock is wrong.
    case clockNamed
    /// A record was corrupted on disk.
    case recordRotted
    /// A node detected a corrupt record.
    case corruptFound
    /// A corrupt record was repaired.
    case corruptHealed
    /// A node read a record from its cache.
    case cacheHit
    /// A node handled a message in the same step as an earlier one.
    case batched
    /// A node lost its disk.
    case diskLost
    /// A node finished refilling a lost disk.
    case diskRefilled
    /// A node lost some records to a salvage.
    case storeSalvaged
    /// A node closed all its gaps.
    case gapsClosed
    /// An operator accepted a loss.
    case lossAccepted
    /// A hint was made durable.
    case hintKept
    /// A hint was dropped after it had been delivered.
    case hintDelivered
    /// A hint was refused because the store of hints was full.
    case hintsFull
    /// Anti-entropy fetched records that were missing or different.
    case exchangeFetched
    /// Anti-entropy copied a whole partition to a node that had no data for it.
    case exchangeCopied
    /// Anti-entropy sent records that were missing or different.
    case exchangeSent
    /// A fallback node coordinated a write.
    case standInCoordinated
    /// A change to a bucket's properties was acknowledged.
    case bucketSet
    /// A change to a user or to the access mode was acknowledged.
    case userSet
    /// The revocation of a permission or secret was acknowledged.
    case rightTaken
    /// A request was denied for lack of permission.
    case requestDenied
    /// A node joined.
    case joined
    /// A node handed over everything and left.
    case left
    /// A node that was dead was removed.
    case removedDead
    /// A node replaced another.
    case replaced
    /// A node completed a change to a larger N.
    case replicasRaised
    /// A node completed a change to a smaller N.
    case replicasLowered
    /// A proposal to change N was merged with another proposal.
    case replicasUnited
    /// A node was started with a different N than its cluster has.
    case staleReplicas
    /// A node took over from a dead one without a ring change.
    case tookOver
    /// A ring change ended with its old owners.
    case changeCanceled
    /// A change of N ended with the old N.
    case replicasCanceled
    /// A ring change was committed although it had a cancellation.
    case canceledTooLate
    /// A ring change was canceled because a participant was removed or had lost its disk.
    case canceledByLoss
    /// A node crashed at a step of a ring change.
    case crashedInChange
    /// A node removed an object that it no longer owned.
    case rangeRemoved
    /// An owner garbage-collected a tombstone.
    case tombstoneCollected
    /// A node was restarted with the current format.
    case upgraded
    /// A node was restarted with the previous format.
    case rolledBack
    /// A node was refused because its format is older than the disk format of another node.
    case formatRefused
    /// A run ended with nodes of two formats.
    case endedMixed
    /// A cluster that began without an ID had one at the end.
    case gainedClusterID
    /// Nodes of two clusters started at each other's addresses.
    case addressesSwapped
    /// A node dialled a node with another cluster ID, and closed the connection.
    case foreignClusterRefused
    /// A node crashed after it had synced a cluster ID and before it had stored the ring.
    case crashedAfterID
    /// A node lost its whole data directory.
    case directoryWiped
    /// A wiped node without seeds gave up the empty cluster that it had founded.
    case unusedClusterGivenUp
    /// A node with a mistyped seed kept waiting, and reported which seed it was waiting for.
    case seedAwaited
    /// An operator switched a Redis database between strict mode and available mode.
    case modeSwitched
    /// A read of strict keys succeeded and was checked.
    case strictRead
    /// A write to strict keys succeeded and was checked.
    case strictWrite
    /// An operation on several strict keys succeeded and was checked.
    case strictTransaction
    /// An operation on strict keys was refused or aborted, and was checked to have no effect.
    case strictRefused
    /// A locked write to strict keys ended with `-UNKNOWN`, and was checked not to take effect after a later write.
    case strictFenced
    /// A write to strict keys had an unknown outcome, and does not count as `strictFenced`.
    case strictUnknown
    /// A database that had been used in available mode or with an older format became strict.
    case becameStrict
    /// A process was paused.
    case paused
    /// A disk held back its writes.
    case diskStalled
    /// The monotonic clock of a node jumped.
    case leasesCutShort
    /// A disk became slow.
    case diskSlowed
    /// A disk hung.
    case diskHung
    /// The links of a node became slow.
    case linkSlowed
    /// A process began to pause repeatedly.
    case pausedRepeatedly
    /// A node began a long absence.
    case absent
    /// A disk became full.
    case diskFilled
    /// A node was stopped cleanly.
    case shutDown
    /// A node reported a fault of its own health.
    case healthFaultReported
    /// The final value of a key that was written with and without ballots was not older than any acknowledged write.
    case lastWriteKept
    /// A reader saw a write of a pipeline, and then found an earlier write of that pipeline.
    case pipelineOrdered
    /// Keys with relative TTLs were acquired, and expired when they should.
    case leasesChecked
    /// At the end of the run, the journal of a large hash had been trimmed and still had all acknowledged writes.
    case trimmed
    /// A backup claimed to be consistent, and was checked.
    case backupChecked
    /// A backup was checked although a node took no part in its cut.
    case backupWithoutNode
    /// A backup was checked although one node's snapshot failed while it was being read.
    case backupLostView
    /// A backup warned that it may not be consistent.
    case backupWarned
    /// A backup read hints.
    case backupOfHints
    /// A backup applied the prepared tail of a journal.
    case backupOfPreparedTail
    /// A backup read a partition from a node that no longer owned it.
    case backupOfFormerOwner
    /// A backup that was checked had a list with segments.
    case backupOfLongList
    /// An attempt at a cut failed because a node was late.
    case cutRepeated

    /// The marks that only runs of the ordered workload can reach.
    package static let ofQueries: [CoverageMark] = [.queriedOneGroup, .queriedAllGroups, .queriedTerms]

    /// The marks that only runs of the backup workload can reach.
    package static let ofBackups: [CoverageMark] = [
        .backupChecked, .backupWithoutNode, .backupLostView, .backupWarned, .backupOfHints, .backupOfPreparedTail,
        .backupOfFormerOwner, .backupOfLongList, .cutRepeated,
    ]

    /// The marks that only runs of the strict workload can reach.
    package static let ofStrictKeys: [CoverageMark] = [
        .strictRead, .strictWrite, .strictTransaction, .strictRefused, .strictFenced, .strictUnknown, .becameStrict,
        .diskStalled, .leasesCutShort, .lastWriteKept, .pipelineOrdered, .leasesChecked, .trimmed,
    ]

    /// The marks that only runs of the family `addresses` can reach.
    package static let ofAddresses: [CoverageMark] = [
        .addressesSwapped, .foreignClusterRefused, .crashedAfterID, .directoryWiped, .unusedClusterGivenUp,
        .seedAwaited,
    ]

    /// Orders by name.
    package static func < (a: Self, b: Self) -> Bool { a.rawValue < b.rawValue }
}

/// The result of one run.
package struct SimulationResult: Sendable {
    /// The seed of the run.
    package let seed: UInt64
    /// The hash of everything that happened.
    package let traceHash: TraceHash
    /// The number of events processed.
    package let events: UInt64
    /// The virtual time that elapsed, in whole seconds.
    package let virtualSeconds: Int
    /// A human-readable summary of the cluster and the faults that the seed drew.
    package let plan: String
    /// The first violation, if any.
    package let violation: Violation?
    /// How often each coverage mark was reached.
    package let marks: [CoverageMark: UInt64]
    /// How often each ring change step was reached.
    package let steps: [RingStep: UInt64]
    /// The ring change steps at which a node crashed.
    package let stepsCrashed: [RingStep]
    /// The ring change steps at which an operator canceled.
    package var stepsCanceled: [RingStep] = []
}
