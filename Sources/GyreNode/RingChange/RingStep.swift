/// The points in a ring change at which a crash would leave work half done.
///
/// The node reports each point that it passes. The server ignores these reports. The simulator crashes nodes at these
/// points, and a test verifies that it reaches each of them.
public enum RingStep: String, Hashable, Sendable, CaseIterable {
    // Forming a cluster, and learning of a ring.
    case clusterFormed, foundingProposed, foundingKept, newerRingLearned, newerRingKept, proposalsUnited

    // A change is proposed.
    case changeProposed, proposalLearned, proposalKept

    // All nodes write to both rings.
    case knowsMarking, knowsKept, everybodyKnows
    case writeToBothBegun, writeToBothOwnDisk, writeToBothAnswered, standInForNewOwner
    case foreignRequestRefused, requestSentElsewhere

    // Nodes fetch the partitions that they gain.
    case syncPlanned, syncPlannedEmpty, comparisonBegun, comparisonPostponed, rootAsked, keysAsked
    case recordsAsked, objectsAsked, recordsFetched, recordMerged, comparisonDone, comparisonFailed, partitionSynced
    case syncedMarking, syncedKept, everybodySynced

    // Reads move to the next ring, and then writes.
    case readsMoved, movedMarking, movedKept, everybodyMoved, changeCommitted, commitKept

    // A change is canceled.
    case cancellationAdding, cancellationKept, readsReturned, canceledMarking, canceledKept, changeReverted

    // Partitions that are no longer owned are handed over and removed.
    case foreignPartitionFound, handoverBegun, handoverRecordsRead, handoverRecordsSent, handoverRecordsMerged
    case handoverCompared, handoverFailed, handoverSpoilt, handoverVerified, removalListed, removalAsked, removalDone
    case partitionHandedOver

    // Joining, leaving, removing, replacing.
    case joinerInRing, leaveAsked, leaverOutOfRing, leaverHandedOver, leaverRemoved
    case memberRemoved, removalHeard, placeAsked, placeTaken
}
