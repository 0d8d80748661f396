import GyreBase
import GyreMessages
import GyreNode
import GyreStorage
import NIOCore
import Testing

@Suite struct ChangeLogStateTests {
    private func extent(epoch: UInt64 = 0, _ range: Range<UInt64> = 0..<0) -> LogExtent {
        var extent = LogExtent()
        extent.epoch = epoch
        extent.start = range.lowerBound
        extent.end = range.upperBound
        return extent
    }

    private func log(epoch: UInt64 = 0, _ range: Range<UInt64> = 0..<0, mayLackWrites: Bool = false) -> ChangeLogState {
        ChangeLogState(
            extent: self.extent(epoch: epoch, range), mayLackWrites: mayLackWrites, isUntouched: epoch == 0,
            watchedUntil: nil)
    }

    private func turn(
        _ log: inout ChangeLogState, isWanted: Bool = true, hasPuts: Bool = false
    ) -> ChangeLogState.Turn? {
        log.beginTurn(isWanted: isWanted, hasPutsInFlight: hasPuts)
    }

    private func question(_ tag: UInt64) -> FeedQuestion {
        FeedQuestion(
            asker: NodeID(rawValue: 1), tag: tag, request: FeedRequest(bucket: nil, prefix: ByteBuffer(), cursor: nil))
    }

    @Test func aLossNeedsANewEpochEvenWhileARunIsBeingStored() {
        var log = self.log(epoch: 5, 0..<10)
        #expect(self.turn(&log) == .newRun)
        log.beginRun(6)
        log.noteLoss()
        _ = log.endTurn(epoch: 5)
        #expect(self.turn(&log) == .onWithNewEpoch)
        _ = log.endTurn(epoch: 7)
        #expect(log.isOn)
    }

    @Test func logIsCompleteOnlyIfItStartsBeforeTheFirstWrite() {
        var log = self.log()
        #expect(self.turn(&log) == .onFromFirstWrite)
        log = self.log()
        #expect(self.turn(&log, hasPuts: true) == .onWithNewEpoch)
        log = self.log()
        log.noteWrite()
        #expect(self.turn(&log) == .onWithNewEpoch)
        log = self.log()
        log.noteUpdate()
        #expect(self.turn(&log) == .onWithNewEpoch)
    }

    @Test func logThatWasTurnedOffComesBackWithANewEpoch() {
        var log = self.log()
        #expect(self.turn(&log, isWanted: false) == nil)
        _ = self.turn(&log)
        _ = log.endTurn(epoch: 1)
        #expect(self.turn(&log, isWanted: false) == .off)
        #expect(!log.isOn)
        _ = log.endTurn(epoch: 0)
        #expect(self.turn(&log) == .onWithNewEpoch)
    }

    @Test func logThatMayLackWritesIsOffUntilItHasANewEpoch() {
        var log = self.log(epoch: 5, mayLackWrites: true)
        #expect(!log.isOn)
        #expect(self.turn(&log) == .onWithNewEpoch)
        #expect(self.turn(&log) == nil)
        _ = log.endTurn(epoch: 6)
        #expect(log.isOn)
        #expect(self.turn(&log) == nil)
    }

    @Test func aLimitedNumberOfQuestionsWaitsForTheLog() throws {
        var log = self.log()
        _ = self.turn(&log)
        for tag in 0..<300 { log.delay(self.question(UInt64(tag))) }
        try log.checkInvariants(turnsInFlight: 1, trimsInFlight: 0)
        let tags = log.endTurn(epoch: 1).map(\.tag)
        #expect(tags == Array(0..<UInt64(ChangeLogState.questionsMax)))
        try log.checkInvariants(turnsInFlight: 0, trimsInFlight: 0)
    }

    @Test func lateReplyDoesNotMoveTheExtentBack() {
        var log = self.log(epoch: 1)
        log.note(self.extent(epoch: 1, 10..<90))
        log.note(self.extent(epoch: 1, 0..<50))
        #expect(log.extent == self.extent(epoch: 1, 10..<90))
    }

    @Test func readersKeepTheLogInUse() {
        var log = self.log()
        let deadline = Instant.start.advanced(by: .seconds(9))
        #expect(!log.isInUse)
        let areNew = [log.watch(until: .start), log.watch(until: deadline)]
        #expect(areNew == [true, false])
        #expect(log.watchedFor(at: .start) == .seconds(9))
        #expect(log.watchedFor(at: deadline.advanced(by: .seconds(1))) == .zero)
        #expect(log.isInUse)
        log.endWatch()
        #expect(!log.isInUse)
    }

    @Test func trimKeepsWhatIsNeededUpToTheSizeLimit() {
        func trim(needed: UInt64, bytesMax: UInt64 = .max, isPeriodic: Bool) -> UInt64? {
            var log = self.log(epoch: 1, 0..<100_000)
            return log.beginTrim(needed: needed, bytesMax: bytesMax, isPeriodic: isPeriodic)
        }
        #expect(trim(needed: 0, isPeriodic: true) == nil)
        #expect(trim(needed: 500, isPeriodic: true) == 500)
        #expect(trim(needed: 500, isPeriodic: false) == nil)
        #expect(trim(needed: 0, bytesMax: 99_000, isPeriodic: true) == 1_000)
        // A large trim is done in pieces, and does not wait for the next second.
        #expect(trim(needed: 64_000, isPeriodic: false) == 4_048)
    }

    @Test func writeCausesOnePeriodicTrimAndOnlyOneTrimRunsAtATime() {
        var log = self.log(epoch: 1, 0..<100)
        func trim() -> UInt64? { log.beginTrim(needed: 0, bytesMax: .max, isPeriodic: true) }
        log.noteUpdate()
        #expect(trim() == 0)
        log.noteUpdate()
        #expect(trim() == nil)
        log.endTrim()
        #expect(trim() == 0)
        log.endTrim()
        #expect(trim() == nil)
    }

    @Test func recountFindsALostRequestAndAStrandedQuestion() {
        var log = self.log()
        #expect(throws: InvariantViolation.self) { try log.checkInvariants(turnsInFlight: 0, trimsInFlight: 1) }
        log.delay(self.question(1))
        #expect(throws: InvariantViolation.self) { try log.checkInvariants(turnsInFlight: 0, trimsInFlight: 0) }
        log = self.log()
        _ = self.turn(&log)
        #expect(throws: InvariantViolation.self) { try log.checkInvariants(turnsInFlight: 0, trimsInFlight: 0) }
    }
}
