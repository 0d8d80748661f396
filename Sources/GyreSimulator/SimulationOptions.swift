package import GyreBase
package import GyreNode

/// A family of faults that a run may draw from; the names are those of `gyre simulate --faults`.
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
    /// Two clusters swap addresses, are founded, wiped and upgraded. These runs have their own world and draw their own faults.
    case addresses

    /// The families that can be combined in one run. `--faults all` names these.
    package static let ofOneCluster = Self.allCases.filter { $0 != .addresses }

    /// What goes wrong with links and machines while the cluster stays the same, in a fixed order.
    package static let ofMachines: [FaultClass] = [.network, .crash, .power, .clock, .disk]

    /// In the order of their names.
    package static func < (a: Self, b: Self) -> Bool { a.rawValue < b.rawValue }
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
    package static let nodesRange = 1...7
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

/// A mistake made on purpose at the border between the node and its world. A value, never global.
///
/// `docs/internals/testing.md` says for each what it stands for and which invariant it breaks.
package enum PlantedBug: String, Hashable, Sendable, CaseIterable {
    /// The disk answers when bytes are written, not when they are synced.
    case acknowledgeBeforeSync
    /// The disk forgets the counter lease over a restart, while the node keeps its identity.
    case reissueDot
    /// A merge keeps the record with the later wall time.
    case mergeByTime
    /// A read shows fewer siblings than its context covers.
    case contextTooWide
    /// A put does not supersede all that its context covers.
    case contextTooNarrow
    /// Read repair replaces what the replica has got since.
    case readRepairWritesLoser
    /// What is meant for the last owner goes to the one before it, which answers for both.
    case twoReplicasOnOneNode
    /// One node takes the wrong owner for the partitions at the end of the ring.
    case skipWrapAround
    /// A fully deleted record is removed at once, with its context.
    case removeTombstoneEarly
    /// A merge keeps one sibling of several.
    case forgetSiblingsOnMerge
    /// A coordinator that sends its record during its own sync takes no new name after a crash.
    case sendBeforeOwnDisk
    /// A read shows what is written but not synced.
    case readBeforeSync
    /// A hint is acknowledged when it is written, not when it is synced.
    case countHintInMemory
    /// A full hint store answers as if it had kept the hint.
    case dropHintAtCap
    /// Hints are removed when they are sent, not when they are acknowledged.
    case dropHintBeforeAck
    /// Nodes hear nothing of each other's clocks, and date what they write by their own.
    case dateByOwnClock
    /// Adding to a counter stores the new sum like any other value.
    case countByValue
    /// An increment supersedes what was read from all owners, and is added to what its coordinator holds.
    case countOnOwnRecord
    /// Changing a set stores it like any other value, in place of all that is there.
    case gatherByValue
    /// The commands of a transaction run without locks, though keys are watched.
    case watchWithoutLocks
    /// The head of a long list is committed while a segment that it names is still on its way.
    case headBeforeSegment
    /// Other owners tell what they had when the last grant of a lock was asked for, and not when it was given.
    case digestBeforeGrant
    /// The keys of a transaction are written one by one.
    case commitKeyByKey
    /// A read of several keys stands although a transaction has written them meanwhile.
    case readWithoutProbe
    /// A holder says yes although it has not prepared.
    case voteWithoutEntry
    /// A holder forgets at a start what it has prepared.
    case forgetEntry
    /// A decider forgets at a start what it has promised and accepted.
    case forgetDecision
    /// A coordinator commits although no other decider has accepted that.
    case commitWithoutDecision
    /// A recovery overlooks what other deciders have accepted or learned.
    case recoverToAbort
    /// A decision is forgotten before all holders have the outcome.
    case forgetBeforeDone
    /// A write that was handed to an owner is handed to it again over their next connection.
    case forwardAgain
    /// A clear takes what was written after it had begun.
    case clearTooLate
    /// Tombstones are collected although a member keeps hints.
    case collectBesideHints
    /// Tombstones are collected while a member still has operations under way that began before they were listed.
    case collectUnderWay
    /// A member does not wait for the markers of the others.
    case collectWithoutMarkers
    /// A marker overtakes what was sent before it, as over a second connection.
    case markersOvertake
    /// One owner is not asked which tombstones it has.
    case collectUnasked
    /// What is removed was not listed before the markers.
    case collectUnlisted
    /// A tombstone is removed although the key was written again.
    case collectRewritten
    /// A node goes on to allow what it once saw a user to be allowed.
    case rememberRights
    /// Of two changes of a user the later one is kept, whatever the other has taken away.
    case forgetTakings
    /// When N changes, an owner that stays takes its partitions for whole without a comparison.
    case stayUncompared
    /// While N rises, a write needs no more disks in the next ring than in the one before.
    case keepOldWrites
    /// The region that leads a round drops its tombstones, whatever the others have.
    case collectInOneRegion
    /// What is said about tombstones does not wait for the records on a link.
    case linkWithoutMarker
    /// The place in the change log moves when a record is sent, not when W disks have it.
    case passBeforeMerged
    /// It moves past a record that is not found, and nobody compares in its stead.
    case passMissingRecord
    /// A node that is not upgraded yet tells the others that it reads the newest format.
    case overstateFormat
    /// A node whose seeds do not answer founds a cluster without them.
    case foundAfterTimeout
    /// Half of the seeds suffice to found a cluster.
    case foundWithHalfOfSeeds
    /// A founder ignores its own seeds if the seeds of another founder have answered.
    case countSeedsOfProposerOnly
    /// A founder syncs the proposed cluster ID with its first mark, when the proposal can still change.
    case storeIDWithFirstMark
    /// Clients are served as soon as the founders are agreed, before they have the ID.
    case serveBeforeCommit
    /// A founder does not take the ID of its own proposal from a peer that has synced it.
    case ignoreIDOfOwnProposal
    /// A member without an ID does not take that of an owner in its ring.
    case ignoreIDOfOwner
    /// A member without an ID takes that of a node that is only proposed as an owner.
    case takeIDOfProposedOwner
    /// A new node takes the ID of any node that dials it.
    case takeIDOfAnyDialler
    /// A node that has a ring and no ID takes the ID of a seed.
    case takeIDOfSeedDespiteRing
    /// A node with an ID sends to a program that is older than IDs.
    case acceptOlderListener
    /// A node that loses its store also loses its cluster ID.
    case loseIDWithStore
    /// A wiped node without seeds does not return to the cluster that misses it.
    case keepIDOfUnusedNode
    /// A wiped node without seeds returns to its cluster although it has taken writes since.
    case giveUpIDDespiteData
    /// An unused node without seeds joins any cluster that dials it.
    case rejoinUnderAnyName
    /// Each node draws a cluster ID when it is upgraded.
    case drawIDAtUpgrade
    /// Each node derives a cluster ID from its ring when it is upgraded.
    case deriveIDFromRing
    /// Two nodes connect if one knows the other, whatever their cluster IDs are.
    case compareMembersInsteadOfIDs

    /// Whether it takes several regions.
    package var isOfRegions: Bool {
        [.collectInOneRegion, .linkWithoutMarker, .passBeforeMerged, .passMissingRecord].contains(self)
    }

    /// Whether it is about changes of N, which runs with the other mistakes do without.
    package var isOfReplicas: Bool { self == .stayUncompared || self == .keepOldWrites }

    /// Whether it is about users, which runs with the other mistakes do without.
    package var isOfAccess: Bool { self == .rememberRights || self == .forgetTakings }

    /// Whether it is about collecting tombstones, which runs with the other mistakes do without.
    package var isOfCollection: Bool {
        switch self {
        case .collectBesideHints, .collectUnderWay, .collectWithoutMarkers, .markersOvertake, .collectUnasked,
            .collectUnlisted, .collectRewritten:
            true
        default: false
        }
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
