/// A bug that is deliberately injected at the boundary between a node and its simulated world. It is passed as an
/// option, and is never a global.
///
/// The CI step `known-faults` requires that each bug is caught (docs/internals/testing.md).
///
/// Some injected bugs only approximate the mistake that they stand for, because the node enforces the rule internally:
///
/// - `countBelowPromise`, `acceptWhilePrepared`: The record is acknowledged without being stored at that time.
/// - `storeWithoutLock`: The owner grants the lock again when a forwarded write arrives.
/// - `fillAtOnce`: The requests of the node with the new disk appear to come from another owner.
/// - `countSeedsOfProposerOnly`: A node that is waiting for seeds stays in the state `joining`, so it is never proposed
///   as a founder. The world therefore removes the node's unresponsive seeds as soon as it is connected to a node that
///   has heard from enough of its own seeds.
/// - `serveBeforeCommit`: A node serves clients only when it has a committed ring. The world therefore tells the node
///   that the agreed ring is committed, but omits the cluster ID. The node then stores writes before it has an ID.
///
/// Two rules of strict keys have no injected bug, because other rules mask their absence. A lock holder that uses a
/// lower ballot than it has read is stopped by `Siblings.propose` and `RecordRules.admits`. Refilling a new disk during
/// a get is harmless while owners refuse records from the old identity. No `Schedule` covers versions written in
/// another region.
package enum PlantedBug: String, Hashable, Sendable, CaseIterable {
    /// The disk acknowledges a write before syncing it.
    case acknowledgeBeforeSync
    /// A restarted node forgets which dots it has leased but keeps its identity, so it issues the same dots again.
    case reissueDot
    /// A merge keeps the record with the later wall time.
    case mergeByTime
    /// A read returns fewer siblings than its context covers.
    case contextTooWide
    /// A put fails to supersede some of the writes that its causal context covers.
    case contextTooNarrow
    /// Read repair overwrites the replica's record instead of merging with it.
    case readRepairWritesLoser
    /// A message for the last owner goes to another owner, which responds for both.
    case twoReplicasOnOneNode
    /// One node chooses the wrong owner for the partitions at the end of the ring.
    case skipWrapAround
    /// A fully deleted record is removed at once, with its context.
    case removeTombstoneEarly
    /// A merge keeps one sibling of several.
    case forgetSiblingsOnMerge
    /// A coordinator sends a record before syncing it.
    case sendBeforeOwnDisk
    /// A read returns data that is written but not synced.
    case readBeforeSync
    /// A hint is acknowledged when it is written, not when it is synced.
    case countHintInMemory
    /// A hint store that is full acknowledges a hint without storing it.
    case dropHintAtCap
    /// Hints are removed when they are sent, not when they are acknowledged.
    case dropHintBeforeAck
    /// Nodes do not exchange clock readings, and timestamp writes with their local clocks.
    case dateByOwnClock
    /// Adding to a counter stores the new sum like any other value.
    case countByValue
    /// An increment supersedes the values read from all owners, but is added only to the coordinator's value.
    case countOnOwnRecord
    /// A change to a set is stored as a plain value that replaces all siblings.
    case gatherByValue
    /// The commands of a transaction run without locks, though keys are watched.
    case watchWithoutLocks
    /// The head of a long list is committed while a segment that it refers to is still in flight.
    case headBeforeSegment
    /// Owners report their records as of the last lock request, instead of as of the grant.
    case digestBeforeGrant
    /// The keys of a transaction are written one by one.
    case commitKeyByKey
    /// A multi-key read is accepted although a transaction has changed the keys in the meantime.
    case readWithoutProbe
    /// A transaction participant votes yes without having prepared.
    case voteWithoutEntry
    /// A transaction participant votes without comparing its records with those that the coordinator has read.
    case voteWithoutComparison
    /// A transaction participant forgets its prepared entries when it restarts.
    case forgetEntry
    /// A decider (a node that stores a transaction's decision) forgets what it has promised and accepted when it
    /// restarts.
    case forgetDecision
    /// A coordinator commits although no other decider has accepted the decision.
    case commitWithoutDecision
    /// The recovery of a transaction ignores the decisions that other nodes have accepted or learned.
    case recoverToAbort
    /// A transaction's decision is forgotten before all participants have the outcome.
    case forgetBeforeDone
    /// After a power cut, a transaction's prepared entry is gone, but the unsynced merge that preceded its removal is
    /// lost.
    case removalOvertakesMerge
    /// A write that was forwarded to an owner is forwarded again over the next connection.
    case forwardAgain
    /// A clear deletes writes that were made after it began.
    case clearTooLate
    /// A clear judges the authors that have not answered by their timestamps.
    case clearByTimestamp
    /// A clear deletes everything of the authors that have not answered, even later writes.
    case clearUnknownAuthors
    /// A clear ignores the authors that its survey has found.
    case clearWithoutSurvey
    /// A clear ignores that nodes are silent or have yet to receive hints.
    case clearBesideHints
    /// Tombstones are collected although a member still has hints.
    case collectBesideHints
    /// Tombstones are collected while a member has operations in flight that began before the tombstones were listed.
    case collectUnderWay
    /// During tombstone collection, a member does not wait for the markers by which the others report that their
    /// earlier operations have ended.
    case collectWithoutMarkers
    /// A marker of tombstone collection overtakes earlier messages, as it could over a second connection.
    case markersOvertake
    /// One owner is not asked which tombstones it has.
    case collectUnasked
    /// A collection round also removes tombstones that were not listed before its markers were sent.
    case collectUnlisted
    /// A tombstone is removed although the key was written again.
    case collectRewritten
    /// A node keeps granting a permission that it has once seen the user have.
    case rememberRights
    /// Of two changes to a user, the later one wins even if the other revoked a permission.
    case forgetTakings
    /// When N changes, a remaining owner assumes that its partitions are complete without comparing them.
    case stayUncompared
    /// While N rises, writes use the old W in the new ring too.
    case keepOldWrites
    /// The region that leads a collection round drops its tombstones, regardless of the state of the other regions.
    case collectInOneRegion
    /// Tombstone messages overtake the records on a link between regions.
    case linkWithoutMarker
    /// The position in the change log advances when a record is sent, instead of when W disks have it.
    case passBeforeMerged
    /// The position in the change log advances past a missing record, and no anti-entropy comparison sends that record
    /// later.
    case passMissingRecord
    /// A node that is not upgraded yet announces that it supports the newest format.
    case overstateFormat
    /// A node whose seeds do not answer founds a cluster without them.
    case foundAfterTimeout
    /// Half of the seeds suffice to found a cluster.
    case foundWithHalfOfSeeds
    /// A founder does not wait for its own seeds if the seeds of another founder have responded.
    case countSeedsOfProposerOnly
    /// A founder syncs the proposed cluster ID when it first reports progress, while the proposal can still change.
    case storeIDWithFirstMark
    /// A node serves clients as soon as the founders are agreed, before it has the cluster ID.
    case serveBeforeCommit
    /// A founder does not adopt the cluster ID that it proposed, even from a peer that has synced that ID.
    case ignoreIDOfOwnProposal
    /// A member without an ID does not adopt the ID of an owner in its ring.
    case ignoreIDOfOwner
    /// A member without an ID adopts the ID of a node that is only proposed as an owner.
    case takeIDOfProposedOwner
    /// A new node takes the ID of any node that dials it.
    case takeIDOfAnyDialler
    /// A node that has a ring and no ID takes the ID of a seed.
    case takeIDOfSeedDespiteRing
    /// A node with an ID sends messages to a node that has none.
    case acceptListenerWithoutID
    /// A node that loses its store also loses its cluster ID.
    case loseIDWithStore
    /// A wiped node without seeds does not rejoin its former cluster.
    case keepIDOfUnusedNode
    /// A wiped node without seeds rejoins its former cluster although it has accepted writes in a cluster of its own.
    case giveUpIDDespiteData
    /// An unused node without seeds joins any cluster that dials it.
    case rejoinUnderAnyName
    /// Each node generates a random cluster ID when it is upgraded.
    case drawIDAtUpgrade
    /// Each node derives a cluster ID from its ring when it is upgraded.
    case deriveIDFromRing
    /// Two nodes connect if one knows the other, whatever their cluster IDs are.
    case compareMembersInsteadOfIDs
    /// A higher ballot does not drop the versions of lower ballots.
    case keepLowerBallots
    /// An owner accepts a record whose ballot is below its promise.
    case ignorePromise
    /// Releasing a lock also withdraws the owner's promise, although the lock holder has proposed a record.
    case withdrawAfterProposal
    /// An owner acknowledges a locked write although it stores a record with a higher ballot.
    case countSuperseded
    /// An owner that has promised a higher ballot acknowledges a write.
    case countBelowPromise
    /// A plain `SET` that an owner has refused is treated as if it had succeeded and then been overwritten.
    case countRefusedSet
    /// `GET` returns the record with the higher ballot although only one owner has it.
    case readUnconfirmed
    /// A locked command uses a record that only one owner has, without confirming it.
    case skipConfirmation
    /// Like `skipConfirmation`, but only if the owners differ in versions that were written without a ballot.
    case supersedeUnconfirmed
    /// A plain `SET` supersedes a version that was written without a ballot.
    case setOverUnmarked
    /// A plain `SET` runs again after one owner has refused it.
    case repeatAfterOneRefusal
    /// A plain `SET` runs again although an owner has seen its value.
    case repeatIfSeen
    /// A forwarded `SET` gets a new ballot when it arrives, instead of keeping the one that its sender chose.
    case ballotOnArrival
    /// An owner acknowledges a write without waiting for a prepared transaction.
    case acceptWhilePrepared
    /// A restart forgets the stored upper bound of the promised ballots, and therefore all promises.
    case restartForgetsPromises
    /// Withdrawing the promise to one lock holder also withdraws the promises to earlier holders.
    case withdrawEarlierPromises
    /// A plain `SET` runs again although an owner has only promised a higher ballot.
    case repeatIfPromised
    /// The coordinator of a plain `SET` releases its local lock on the key before the write has finished.
    case setWithoutOwnLock
    /// An owner that lists a tombstone for removal forgets its ballot, and so still accepts lower ballots.
    case forgetTombstoneBallot
    /// An acknowledgment from a disk that is being refilled counts toward the quorum.
    case countWhileFilling
    /// A new disk is filled without waiting for the locks, gets and writes in progress.
    case fillAtOnce
    /// An owner accepts a record from the old identity of a lost disk.
    case hearLostDisk
    /// A locked write is first stored by an owner whose lock has ended.
    case storeWithoutLock
    /// The writes of a pipeline start at once, as if each had its own connection.
    case overlapPipeline
    /// The partner of a read round confirms the records of the node that asks, whatever it stores itself.
    case confirmRoundUnseen
    /// The gets of a pipeline read only one replica.
    case snapshotFromOneReplica
    /// During a backup cut, a node resumes writes as soon as it has taken its snapshot, without waiting to be released.
    case resumeBeforeRelease
    /// A backup leaves out the prepared records of committed transactions.
    case backupWithoutPrepared
    /// A backup leaves out hints.
    case backupWithoutHints
    /// A salvage leaves an outdated record in the store.
    case keepSuspects
    /// A salvage records no gap.
    case forgetGap
    /// A gap closes after one attempt to fetch it, whoever has answered.
    case closeGapEarly
    /// A node keeps its author ID after a salvage.
    case keepAuthor
    /// The `moved` mark of an excused identity defeats a cancellation.
    case followExcused
    /// No `moved` mark defeats a cancellation.
    case cancelAlwaysWins
    /// Only a node's own `moved` mark defeats a cancellation.
    case neverYield
    /// A node acknowledges a cancellation while its reads of the next ring are still in flight.
    case markEarly
    /// A removed future owner does not have to acknowledge `synced`.
    case excuseUnsynced
    /// The removal of a future owner does not cancel the change.
    case noAutomaticCancel
    /// One node that has not synced ends the change by itself.
    case veto
    /// Acknowledgments of a cancellation stay valid when its excused set grows.
    case keepMarks
    /// A new disk switches its reads as early as the named participants.
    case newDiskSwitchesFirst
    /// A new disk switches its reads after one participant has moved.
    case newDiskFollowsOne
    /// The marks of a lost disk count for its successor, as they do in a proposal that is not cancelable.
    case newDiskInheritsMarks
    /// A node that reads from the next ring ends a canceled change without waiting for the others.
    case cancelAfterSwitch
    /// Once a node reads from the next ring, its writes need a quorum only in that ring.
    case nextOnly
    /// A node deletes the data that it fetched for a canceled change without handing it over.
    case dropFetched
    /// A node fetches its partitions before all participants write to both rings.
    case compareEarly
    /// A query asks only one owner.
    case queryOneOwner
    /// A query takes only the entries that all owners have.
    case intersectEntries
    /// A query takes entries beyond the position at which an owner's answer was cut off.
    case ignoreCutOff
    /// A query returns an owner's record without confirming it with a get.
    case trustEntries
    /// A query does not check that a row still has the term of its entry.
    case skipTermCheck
    /// The answers of a node count for queries although a salvage has removed index entries.
    case countIncompleteIndex

    /// Whether the bug concerns queries, and so requires the ordered workload.
    package var isOfQueries: Bool {
        [.queryOneOwner, .intersectEntries, .ignoreCutOff, .trustEntries, .skipTermCheck, .countIncompleteIndex]
            .contains(self)
    }

    /// Whether the bug concerns the marks of a ring change, and so requires `MarkWorld`.
    package var isOfMarks: Bool {
        switch self {
        case .followExcused, .cancelAlwaysWins, .neverYield, .markEarly, .excuseUnsynced, .noAutomaticCancel, .veto,
            .keepMarks, .newDiskSwitchesFirst, .newDiskFollowsOne, .newDiskInheritsMarks:
            true
        default: false
        }
    }

    /// Whether the bug concerns clears. Runs with other bugs have none.
    package var isOfClears: Bool {
        switch self {
        case .clearTooLate, .clearByTimestamp, .clearUnknownAuthors, .clearWithoutSurvey, .clearBesideHints: true
        default: false
        }
    }

    /// Whether the bug concerns salvaged stores.
    package var isOfSalvage: Bool {
        [.keepSuspects, .forgetGap, .closeGapEarly, .keepAuthor, .countIncompleteIndex].contains(self)
    }

    /// Whether the bug concerns backups, and so requires the backup workload.
    package var isOfBackups: Bool {
        [.resumeBeforeRelease, .backupWithoutPrepared, .backupWithoutHints].contains(self)
    }

    /// Whether only the strict workload or a schedule can detect the bug.
    package var needsStrictWorkload: Bool {
        self.isOfBallots || [.overlapPipeline, .confirmRoundUnseen, .snapshotFromOneReplica].contains(self)
    }

    /// Whether the bug concerns strict keys, and so requires the strict workload or a schedule.
    package var isOfBallots: Bool {
        switch self {
        case .keepLowerBallots, .ignorePromise, .withdrawAfterProposal, .countSuperseded,
            .countBelowPromise, .countRefusedSet, .readUnconfirmed, .skipConfirmation,
            .supersedeUnconfirmed, .setOverUnmarked, .repeatAfterOneRefusal, .repeatIfSeen, .ballotOnArrival,
            .acceptWhilePrepared, .restartForgetsPromises, .withdrawEarlierPromises, .repeatIfPromised,
            .setWithoutOwnLock, .forgetTombstoneBallot, .countWhileFilling, .fillAtOnce, .hearLostDisk,
            .storeWithoutLock:
            true
        default: false
        }
    }

    /// Whether the bug requires several regions.
    package var isOfRegions: Bool {
        [.collectInOneRegion, .linkWithoutMarker, .passBeforeMerged, .passMissingRecord].contains(self)
    }

    /// Whether the bug concerns changes of N. Runs with other bugs never change N.
    package var isOfReplicas: Bool { self == .stayUncompared || self == .keepOldWrites }

    /// Whether the bug concerns users. Runs with other bugs have no users.
    package var isOfAccess: Bool { self == .rememberRights || self == .forgetTakings }

    /// Whether the bug concerns tombstone collection. Runs with other bugs do not collect tombstones.
    package var isOfCollection: Bool {
        switch self {
        case .collectBesideHints, .collectUnderWay, .collectWithoutMarkers, .markersOvertake, .collectUnasked,
            .collectUnlisted, .collectRewritten:
            true
        default: false
        }
    }
}
