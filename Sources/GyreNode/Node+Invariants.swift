import GyreMessages
import NIOCore

/// The invariants that hold between steps. They are ordinary code, so they can also be checked in a release build.
extension Node {
    /// Returns the first violated invariant, or nil. The simulator calls this after each step.
    public mutating func checkInvariants() -> String? {
        guard self.cachedReplies.isEmpty else { return "a reply from the record cache was not handled" }
        do {
            try self.checkWriteTotals()
            try self.checkIdentityInvariants()
            try self.checkLockInvariants()
            try self.checkBallotInvariants()
            try self.checkTransactionInvariants()
            try self.checkRegionInvariants()
            try self.cuts.checkInvariants()
            try self.handoff.checkInvariants()
            try self.queries.checkInvariants()
            try self.repairs.checkInvariants()
            try self.trees.checkInvariants()
            try self.gaps.checkInvariants()
            try self.tombstones.checkInvariants()
            return nil
        } catch {
            return error.description
        }
    }

    /// Recounts the totals of writes in memory and of requests that the disk has not answered.
    private mutating func checkWriteTotals() throws(InvariantViolation) {
        var sums = WriteLoad()
        self.puts.visit { put in
            guard put.machine.isAnswered else { return }
            sums.answered += 1
            if let stored = put.stored {
                sums.answeredBytes += stored.record.readableBytes
            } else {
                sums.silent += 1
                sums.silentBytes += put.request.valueBytes
            }
        }
        var servedMerges = 0
        var bucketTables = 0
        var userTables = 0
        var rings = 0
        var logTurns = 0
        var logTrims = 0
        self.diskWork.visit { work in
            switch work {
            case .merge(_, _, _, let bytes), .proposal(_, _, _, let bytes), .fallback(.store(_, _, _, let bytes)):
                sums.recordBytes += bytes
            case .served(.merge): servedMerges += 1
            case .buckets: bucketTables += 1
            case .access: userTables += 1
            case .ring(.kept): rings += 1
            case .region(.turned): logTurns += 1
            case .region(.trimmed): logTrims += 1
            default: break
            }
        }
        try requireTotal("answered writes", self.writes.answered, recounted: sums.answered)
        try requireTotal("bytes of answered writes", self.writes.answeredBytes, recounted: sums.answeredBytes)
        try requireTotal("silent writes", self.writes.silent, recounted: sums.silent)
        try requireTotal("bytes of silent writes", self.writes.silentBytes, recounted: sums.silentBytes)
        try requireTotal("bytes of records for the disk", self.writes.recordBytes, recounted: sums.recordBytes)
        try self.exchanges.checkInvariants(mergesInFlight: servedMerges)
        try requireTotal("bucket tables for the disk", self.buckets.keepsInFlight, recounted: bucketTables)
        try requireTotal("user tables for the disk", self.access.spread.keepsInFlight, recounted: userTables)
        try requireTotal("rings for the disk", self.ringChange.keepsInFlight, recounted: rings)
        try self.changeLog.checkInvariants(turnsInFlight: logTurns, trimsInFlight: logTrims)
    }
}
