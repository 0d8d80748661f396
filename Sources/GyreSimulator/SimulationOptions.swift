package import GyreBase
package import GyreNode

/// A family of faults that a run may draw from; the names are those of `gyre simulate --faults`.
///
/// To add a fault, add a case to `FaultClass`, inject it in `SimWorld.strike` (which `SimWorld.onFault` calls), and end
/// it in `heal`. If it lasts on one machine, make it a case of `Sickness`.
package enum FaultClass: String, Hashable, Sendable, CaseIterable, Comparable {
    /// Loss, duplication, reordering, delay, resets and partitions of every shape.
    case network
    /// Processes are killed; what they wrote to the operating system stays.
    case crash
    /// Nodes lose power; what was not synced is gone, wholly or in part.
    case power
    /// Records rot on the disk of one node, or it loses its disk as a whole.
    case disk
    /// Wall clocks jump.
    case clock
    /// Nodes join, leave and are replaced.
    case membership
    /// Operators raise and lower N.
    case replicas
    /// Nodes start at an older format and are restarted one by one with the newest. Sometimes one is rolled back.
    case upgrade
    /// Processes stop for up to seconds while their clocks run on. The mixed workload lacks this family.
    case pause
    /// Every sync of one disk is slow for a while.
    case slowDisk = "slow-disk"
    /// A disk completes no sync for a while, and sometimes no read.
    case hungDisk = "hung-disk"
    /// All messages to and from one node are delayed for a while.
    case slowLink = "slow-link"
    /// A process is paused again and again for a while.
    case repeatedPause = "repeated-pause"
    /// A node stays away for up to minutes.
    case absence
    /// Two clusters swap addresses, are founded, wiped and upgraded. These runs have their own world and draw their own faults.
    case addresses

    /// The families that every workload can combine in one run. `--faults all` names these.
    package static let ofOneCluster = Self.allCases.filter { $0 != .addresses && $0 != .pause }

    /// What goes wrong with links and machines while the cluster stays the same, in a fixed order.
    package static let ofMachines: [FaultClass] = [.network, .crash, .power, .clock, .disk]

    /// The families that make one machine sick for a while, in a fixed order.
    package static let ofSickness: [FaultClass] = [.slowDisk, .hungDisk, .slowLink, .repeatedPause, .absence]

    /// In the order of their names.
    package static func < (a: Self, b: Self) -> Bool { a.rawValue < b.rawValue }
}

/// What the clients of a run do; the names are those of `gyre simulate --workload`.
package enum WorkloadKind: String, Hashable, Sendable, CaseIterable {
    /// Puts, gets and deletes with any quorums, and in some runs listings, races, users and Redis commands.
    case mixed
    /// Only Redis clients of a strict database, whose history must be linearizable.
    case strict
    /// Redis clients that move money, keys and jobs, and backups that must be consistent.
    case backup
}

/// Why a run cannot be started.
package enum SimulationError: Error, Equatable, Sendable {
    /// The cluster is too small or too large.
    case nodes(Int, least: Int, most: Int)
    /// The run is too short or too long.
    case virtualSeconds(Int, least: Int, most: Int)
}

/// What is fixed about a run; all else is drawn from the seed.
package struct SimulationOptions: Hashable, Sendable {
    /// The smallest and the largest cluster.
    package static let nodesRange = 1...100
    /// The sizes that a seed draws, and that scenarios and regions may have.
    package static let smallNodesRange = 1...7
    /// The shortest and the longest run.
    package static let virtualSecondsRange = 1...86_400

    /// Decides everything that is drawn.
    package var seed: UInt64
    /// How many nodes; drawn when nil.
    package var nodes: Int?
    /// How many regions, up to 3.
    package var regions = 1
    /// How long faults and clients go on.
    package var virtualSeconds: Int
    /// The families of faults that the seed may draw from.
    package var faults: Set<FaultClass>
    /// A mistake to make on purpose, to prove that the checkers see it.
    package var plantedBug: PlantedBug?
    /// The format at which all nodes start. If it is nil, they start at the newest, or at a drawn one in a run with an upgrade.
    package var format: FormatVersion?
    /// What the clients do.
    package var workload = WorkloadKind.mixed
    /// The key whose messages and disk operations are traced.
    package var tracedKey: String?

    /// Whether the seed chooses among all families, so that the disruptive ones occur in only some runs. The families
    /// of sickness are ignored, so that a recorded list of all other families keeps its runs.
    var hasAllFaults: Bool {
        FaultClass.ofOneCluster.allSatisfy { self.faults.contains($0) || FaultClass.ofSickness.contains($0) }
    }

    /// Checks every number.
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

/// A promise that a run broke.
package struct Violation: Error, Hashable, Sendable, CustomStringConvertible {
    /// The invariant's number in `docs/internals/testing.md`, such as `INV 1b`.
    package let invariant: String
    /// What was seen, with the key, the dots and the nodes concerned.
    package let message: String

    /// Joins the two.
    package init(_ invariant: String, _ message: String) {
        self.invariant = invariant
        self.message = message
    }

    /// Number and message.
    package var description: String { "\(self.invariant): \(self.message)" }
}

/// Something rare that a batch of runs should have met; a mark that no seed of a nightly batch reaches is a hole.
package enum CoverageMark: String, Hashable, Sendable, CaseIterable, Comparable {
    /// A write was stored.
    case writeStored
    /// A listing was read to its end.
    case listedWhole
    /// A bucket was cleared to its end.
    case clearedWhole
    /// Of several clients that wanted one thing, one got it and another was told so.
    case raceDecided
    /// Acknowledged increments were all in the sum at the end.
    case counted
    /// Members of sets were added and removed, and it was right at the end.
    case gathered
    /// A collection was a journal at the end.
    case appended
    /// A string was a journal at the end, and had all acknowledged writes.
    case patched
    /// A client took an element out of a queue.
    case popped
    /// A list was long at the end.
    case sealed
    /// Transactions of several keys had a serial order.
    case serialized
    /// A reader has found the sum of the bank after transfers.
    case audited
    /// A transaction was left to a recovery.
    case recovered
    /// A write missed its quorum after it had begun.
    case writeUnknown
    /// An operation was refused because too few replicas could be reached.
    case unavailable
    /// A read returned more than one sibling.
    case siblingsRead
    /// A read returned a tombstone.
    case tombstoneRead
    /// A put used a context that was not the newest its client had.
    case staleContextUsed
    /// A client sent one operation again.
    case retried
    /// A node sent a record to a stale replica.
    case readRepaired
    /// A node handed an operation to an owner.
    case forwarded
    /// A process was killed with written, unsynced bytes, which stayed.
    case killKeptStaged
    /// A power cut lost written bytes.
    case powerCutLostStaged
    /// A power cut lost some batches of written bytes and kept others.
    case powerCutTornQueue
    /// A power cut undid the merge of a committed transaction.
    case powerCutLostMerge
    /// A message arrived on a connection that was already replaced.
    case staleConnection
    /// A connection took the place of one that its node still believed in, and the node heard only of the new one.
    case connectionReplaced
    /// A member was declared dead.
    case declaredDead
    /// A dot was lost before anyone but its coordinator saw it.
    case dotLost
    /// A wall clock jumped back.
    case clockJumpedBack
    /// A node said whose clock is wrong.
    case clockNamed
    /// A record rotted on its disk.
    case recordRotted
    /// A node found a record that rotted.
    case corruptFound
    /// A record that rotted was written again.
    case corruptHealed
    /// A node lost its disk.
    case diskLost
    /// A node made up for a disk that it lost.
    case diskRefilled
    /// A hint was made durable.
    case hintKept
    /// A hint was dropped after its owner had it.
    case hintDelivered
    /// A hint was refused because the store of hints was full.
    case hintsFull
    /// An exchange fetched records that were missing or different.
    case exchangeFetched
    /// An exchange copied a partition of which its node held nothing.
    case exchangeCopied
    /// An exchange sent records that were missing or different.
    case exchangeSent
    /// A node that owns nothing of the key coordinated a write.
    case standInCoordinated
    /// A client changed a bucket and was told so.
    case bucketSet
    /// An operator changed a user or the mode of access and was told so.
    case userSet
    /// An operator was told that a user has lost something for good.
    case rightTaken
    /// A client was refused what its user may not do.
    case requestDenied
    /// A node joined.
    case joined
    /// A node handed over everything and left.
    case left
    /// A node that was dead was removed.
    case removedDead
    /// A node took the place of another.
    case replaced
    /// A change to a larger N was over at a node.
    case replicasRaised
    /// A change to a smaller N was over at a node.
    case replicasLowered
    /// A proposal of another N was united with another one.
    case replicasUnited
    /// A node was started with an N that is not that of its cluster.
    case staleReplicas
    /// A node ended at a marked point of a change of the ring.
    case crashedInChange
    /// A node removed an object that it owned no longer.
    case rangeRemoved
    /// An owner removed a tombstone that nobody needs any more.
    case tombstoneCollected
    /// A node was restarted with the newest format.
    case upgraded
    /// A node was restarted with the older format.
    case rolledBack
    /// A node was refused because its format is older than the disk format of another node.
    case formatRefused
    /// A link changed or dropped a message for a node with an older format.
    case messageDowngraded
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
    /// A node with a mistyped seed waited, and named that seed.
    case seedAwaited
    /// An operator switched a Redis database between the strict and the sloppy mode.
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
    /// Another write to strict keys has an unknown outcome.
    case strictUnknown
    /// A database that had been used in the sloppy mode or with an older format became strict.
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
    /// A node reported a fault of its own health.
    case healthFaultReported
    /// A key that was written with and without ballots ended with a value that no later acknowledged write followed.
    case lastWriteKept
    /// A reader saw a write of a pipeline, and then found an earlier write of that pipeline.
    case pipelineOrdered
    /// Keys with relative TTLs were acquired, and expired when they should.
    case leasesChecked
    /// The journal of a large hash had dropped entries at the end, and had all acknowledged writes.
    case trimmed
    /// A backup claimed to be consistent, and was checked.
    case backupChecked
    /// A backup was checked although a node took no part in its cut.
    case backupWithoutNode
    /// A backup was checked although a view failed while it was read.
    case backupLostView
    /// A backup warned that it may not be consistent.
    case backupWarned
    /// A backup read hints.
    case backupOfHints
    /// A backup applied the prepared tail of a journal.
    case backupOfPreparedTail
    /// A backup read the records of a partition that its node no longer owns.
    case backupOfFormerOwner
    /// A backup that was checked had a list with segments.
    case backupOfLongList
    /// An attempt at a cut failed because a node was late.
    case cutRepeated

    /// The marks that only runs of the backup workload can meet.
    package static let ofBackups: [CoverageMark] = [
        .backupChecked, .backupWithoutNode, .backupLostView, .backupWarned, .backupOfHints, .backupOfPreparedTail,
        .backupOfFormerOwner, .backupOfLongList, .cutRepeated,
    ]

    /// The marks that only runs of the strict workload can meet.
    package static let ofStrictKeys: [CoverageMark] = [
        .strictRead, .strictWrite, .strictTransaction, .strictRefused, .strictFenced, .strictUnknown, .becameStrict,
        .diskStalled, .leasesCutShort, .lastWriteKept, .pipelineOrdered, .leasesChecked, .trimmed,
    ]

    /// The marks that only runs of the family `addresses` can meet.
    package static let ofAddresses: [CoverageMark] = [
        .addressesSwapped, .foreignClusterRefused, .crashedAfterID, .directoryWiped, .unusedClusterGivenUp,
        .seedAwaited,
    ]

    /// In the order of their names.
    package static func < (a: Self, b: Self) -> Bool { a.rawValue < b.rawValue }
}

/// What came of one run.
package struct SimulationResult: Sendable {
    /// The seed of the run.
    package let seed: UInt64
    /// The hash of everything that happened.
    package let traceHash: TraceHash
    /// How many events were taken.
    package let events: UInt64
    /// How far the virtual clock came, in whole seconds.
    package let virtualSeconds: Int
    /// The cluster and the faults that the seed drew, for people.
    package let plan: String
    /// The first promise broken, if any.
    package let violation: Violation?
    /// How often each mark was met.
    package let marks: [CoverageMark: UInt64]
    /// How often each point of a change of the ring was passed.
    package let steps: [RingStep: UInt64]
    /// The points at which a node ended.
    package let stepsCrashed: [RingStep]
}
