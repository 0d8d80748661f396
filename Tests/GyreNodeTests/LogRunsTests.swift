import GyreBase
import GyreMessages
import GyreNode
import GyreStorage
import NIOCore
import Testing

@Suite struct LogRunsTests {
    private func place(run: UInt64, _ position: UInt64) -> FeedPlace {
        FeedPlace(node: NodeID(rawValue: 1), epoch: run, position: position, isFinal: false)
    }

    /// The log of epoch 5 of a node that has just started.
    private func log(end: UInt64, runs: LogRuns? = nil) -> ChangeLogState {
        var extent = LogExtent()
        extent.epoch = 5
        extent.end = end
        return ChangeLogState(extent: extent, runs: runs, mayLackWrites: false, isUntouched: false, watchedUntil: nil)
    }

    private func beginRun(_ id: UInt64, of log: inout ChangeLogState) throws {
        let turn = log.beginTurn(isWanted: true, hasPutsInFlight: false)
        try #require(turn == .newRun)
        log.beginRun(id)
        #expect(!log.isOn)
        _ = log.endTurn(epoch: 5)
    }

    @Test func runsHaveTheirGoldenBytes() throws {
        var runs = LogRuns(epoch: 5, end: 300)
        runs.begin(7, logStart: 0)
        let bytes = ByteBuffer(bytes: [0x05, 0x07, 0x01, 0x05, 0xAC, 0x02])
        #expect(runs.fieldBytes == bytes)
        var decoded = try LogRuns(fieldBytes: bytes)
        decoded.extend(to: 300)
        #expect(decoded == runs)
    }

    @Test func placeBelongsToTheHistoryOnlyUpToTheEndOfItsRun() throws {
        var log = self.log(end: 100)
        try self.beginRun(6, of: &log)
        let run = log.issue(400, inEpoch: 5)
        #expect(run == 6)
        log = self.log(end: 500, runs: try LogRuns(fieldBytes: log.runs.fieldBytes))
        try self.beginRun(7, of: &log)
        _ = log.issue(900, inEpoch: 5)
        #expect(log.resumePosition(of: [self.place(run: 5, 100)]) == 100)
        #expect(log.resumePosition(of: [self.place(run: 6, 400)]) == 400)
        #expect(log.resumePosition(of: [self.place(run: 6, 400), self.place(run: 7, 900)]) == 400)
        #expect(log.resumePosition(of: [self.place(run: 5, 101)]) == nil)
        #expect(log.resumePosition(of: [self.place(run: 6, 501)]) == nil)
        #expect(log.resumePosition(of: [self.place(run: 8, 100)]) == nil)
        #expect(log.resumePosition(of: [self.place(run: 6, 400), self.place(run: 6, 501)]) == nil)
    }

    @Test func goldenTokenWithoutARunStaysValidAcrossRestarts() throws {
        let cursor = try #require(FeedCursor(token: "AQEAAAAAAAAACQKsAgEEfxMYQA"))
        var runs = LogRuns(epoch: 2, end: 300)
        for id: UInt64 in 10..<13 {
            runs.begin(id, logStart: 0)
            #expect(runs.contains(cursor.places[0]))
        }
    }

    @Test func runsOfAnotherEpochAreIgnored() {
        let log = self.log(end: 100, runs: LogRuns(epoch: 4, end: 100))
        #expect(log.resumePosition(of: [self.place(run: 4, 50)]) == nil)
        #expect(log.resumePosition(of: [self.place(run: 5, 50)]) == 50)
    }

    @Test func oldAndTrimmedRunsAreForgotten() throws {
        var runs = LogRuns(epoch: 1, end: 10)
        for id in 2...UInt64(LogRuns.countMax + 2) { runs.begin(id, logStart: 0) }
        #expect(!runs.contains(self.place(run: 1, 10)))
        #expect(try LogRuns(fieldBytes: runs.fieldBytes).contains(self.place(run: 2, 10)))
        runs.begin(9_999, logStart: 11)
        #expect(runs.fieldBytes.readableBytes == 4)
    }
}
