import GyreAdmin
import GyreBase
import GyreReports
import Testing

@Suite("Records of backups")
struct BackupLedgerTests {
    /// One node's ledger and clock.
    private struct Recorder {
        var ledger = BackupLedger()
        var now: UInt64 = 1_000_000_000

        var records: [BackupRecord] { self.ledger.records(at: self.now) }
        var summary: BackupSummary { BackupSummary([BackupsQuestion.Answer(self.ledger, now: self.now)]) }
        var isOverdue: Bool { !self.summary.problems.isEmpty }

        mutating func wait(seconds: UInt64) { self.now += seconds * 1_000 }

        @discardableResult
        mutating func note(
            _ event: BackupNotice.Event, run: UInt64 = 1, to destination: String = "/b", maxAgeSeconds: UInt64? = nil,
            elapsedSeconds: UInt64 = 0
        ) -> Bool {
            var notice = BackupNotice(event, destination: destination, run: run)
            notice.maxAgeMilliseconds = maxAgeSeconds.map { $0 * 1_000 }
            notice.elapsedMilliseconds = elapsedSeconds * 1_000
            return self.ledger.apply(notice, at: self.now)
        }

        mutating func succeed(run: UInt64 = 1, to destination: String = "/b", maxAgeSeconds: UInt64? = nil) {
            self.note(.running, run: run, to: destination, maxAgeSeconds: maxAgeSeconds)
            self.note(.succeeded, run: run, to: destination)
            self.wait(seconds: 1)
        }

        mutating func learn(from other: Recorder) {
            self.now = other.now
            self.ledger.merge(other.ledger, at: self.now)
        }
    }

    @Test("each endpoint has a record, and the first success takes over the limit of the shared one")
    func endpoints() {
        var node = Recorder()
        node.succeed(to: "s3://backups/shop", maxAgeSeconds: 60)
        var outdated = node
        for (event, endpoint) in [(BackupNotice.Event.failed, "http://far"), (.succeeded, "http://near")] {
            var notice = BackupNotice(event, destination: "s3://backups/shop", run: 2)
            notice.endpoint = endpoint
            _ = node.ledger.apply(notice, at: node.now)
        }
        outdated.learn(from: node)
        #expect(outdated.records.map(\.endpoint) == ["http://far", "http://near"])
        #expect(outdated.records.map(\.location) == ["s3://backups/shop", "s3://backups/shop"])
        #expect(outdated.records.map(\.maxAgeMilliseconds) == [nil, 60_000])
        #expect(outdated.records.map { $0.succeeded > 0 } == [false, true])
    }

    @Test("the serials of the most recently used series survive merges and --forget")
    func serials() {
        var node = Recorder()
        func issue(in series: UInt64) -> BackupSerial {
            var notice = BackupNotice(.running, destination: "/b", run: 1)
            let serial = node.ledger.nextSerial(in: series)
            notice.serial = serial
            _ = node.ledger.apply(notice, at: node.now)
            return serial
        }
        let first = (0..<UInt64(BackupLedger.seriesMax)).map(issue)
        var copy = node
        let later = [issue(in: 0), issue(in: .max)]
        #expect(!copy.ledger.knows(later[0]) && !copy.ledger.knows(later[1]))
        node.note(.forget)
        copy.learn(from: node)
        #expect((first + later).filter { !copy.ledger.knows($0) } == [first[1]])
    }

    @Test("a run that stops renewing counts as failed until a later one succeeds")
    func killed() {
        var node = Recorder()
        for _ in 0..<3 {
            node.note(.running)
            node.wait(seconds: 10)
        }
        #expect(node.summary.lines == ["backup to /b: running for 30s, has never succeeded"])
        node.wait(seconds: 5)
        #expect(node.summary.lines == ["backup to /b: failed 35s ago, has never succeeded"])
        node.note(.running, run: 2)
        #expect(node.summary.lines == ["backup to /b: running for 0s, failed 35s ago, has never succeeded"])
        node.note(.succeeded, run: 2)
        node.wait(seconds: 61)
        #expect(node.summary.lines == ["backup to /b: last succeeded 1m0s ago"])
    }

    @Test("failures do not postpone the time at which a first backup is overdue")
    func neverSucceeded() {
        var node = Recorder()
        for run in UInt64(1)...3 {
            #expect(!node.isOverdue)
            node.note(.running, run: run, maxAgeSeconds: 100)
            node.note(.failed, run: run)
            node.wait(seconds: 40)
        }
        #expect(node.isOverdue)
    }

    @Test("a manual backup keeps the limit, and one to another destination does not satisfy it")
    func manual() {
        var node = Recorder()
        node.succeed(maxAgeSeconds: 100)
        node.wait(seconds: 90)
        node.succeed(run: 2)
        node.wait(seconds: 90)
        #expect(!node.isOverdue)
        node.wait(seconds: 20)
        node.succeed(run: 3, to: "/other")
        #expect(node.summary.problems.count == 1)
        #expect(node.summary.problems.first?.hasPrefix("the backup to /b is overdue") == true)
    }

    @Test("a refused second run is not a failure, whichever result arrives first", arguments: [false, true])
    func refused(reportsLate: Bool) {
        var node = Recorder()
        node.note(.running, run: 1)
        node.wait(seconds: 1)
        node.note(.running, run: 2)
        if !reportsLate { node.note(.failed, run: 2) }
        #expect(node.summary.lines == ["backup to /b: running for 1s, has never succeeded"])
        node.wait(seconds: 1)
        node.note(.succeeded, run: 1)
        node.wait(seconds: 1)
        if reportsLate { node.note(.failed, run: 2, elapsedSeconds: 2) }
        node.wait(seconds: 30)
        #expect(node.records.map { $0.lastFailure(at: node.now) } == [0])
    }

    @Test("a node that missed the end of a run does not turn its success into a failure")
    func missedEnd() {
        var node = Recorder()
        node.note(.running)
        var absent = node
        node.wait(seconds: 5)
        node.note(.succeeded)
        node.wait(seconds: 50)
        #expect(absent.records[0].lastFailure(at: node.now) < node.records[0].succeeded)
        absent.learn(from: node)
        #expect(absent.summary.lines == ["backup to /b: last succeeded 50s ago"])
    }

    @Test(
        "an outdated node does not bring back a destination that was forgotten",
        arguments: [0, BackupLedger.recordsMax])
    func forgotten(laterDestinations: Int) {
        var node = Recorder()
        node.succeed(maxAgeSeconds: 10)
        var outdated = node
        node.note(.forget)
        node.wait(seconds: 100)
        for number in 0..<laterDestinations { node.note(.forget, to: "/manual/\(number)") }
        outdated.now = node.now
        node.learn(from: outdated)
        outdated.learn(from: node)
        #expect(node.records.isEmpty && outdated.records.isEmpty)
        node.note(.running, run: 2, maxAgeSeconds: 10)
        #expect(node.records.count == 1 && !node.isOverdue)
    }

    @Test("a success that a wrong clock has dated in the future hides nothing")
    func wrongClock() {
        var node = Recorder()
        node.wait(seconds: 100_000)
        node.succeed(maxAgeSeconds: 100)
        var wrong = node
        node.now -= 100_000_000
        #expect(node.isOverdue)
        node.succeed(run: 2, maxAgeSeconds: 50)
        wrong.now = node.now
        node.learn(from: wrong)
        #expect(!node.isOverdue)
        node.wait(seconds: 60)
        #expect(node.isOverdue)
    }

    @Test("nodes that missed random notices agree after exchanging their ledgers", arguments: UInt64(1)...20)
    func convergence(seed: UInt64) {
        var random = SeededRandom(seed: seed)
        var nodes = [Recorder(), Recorder(), Recorder()]
        let events: [BackupNotice.Event] = [.running, .running, .succeeded, .failed, .forget]
        for step in UInt64(0)..<60 {
            let event = events[Int.random(in: events.indices, using: &random)]
            let destination = Bool.random(using: &random) ? "/a" : "/b"
            let maxAge: UInt64? = Bool.random(using: &random) ? step + 1 : nil
            for index in nodes.indices {
                nodes[index].wait(seconds: 4)
                guard Bool.random(using: &random) else { continue }
                nodes[index].note(event, run: step / 3, to: destination, maxAgeSeconds: maxAge)
            }
        }
        for index in [0, 1, 2, 0] {
            let source = nodes[index]
            nodes[(index + 1) % 3].learn(from: source)
        }
        #expect(nodes[0].ledger == nodes[1].ledger && nodes[1].ledger == nodes[2].ledger)
    }

    @Test("the records are limited, a scheduled destination is never dropped, and the file stays readable")
    func limits() throws {
        func name(_ number: Int) -> String { "\(number + 100)" + String(repeating: "\"", count: 509) }
        var node = Recorder()
        for number in 0..<2 * BackupLedger.forgottenMax {
            node.note(.forget, to: "/manual/\(number)")
            node.wait(seconds: 1)
        }
        for number in 0..<100 {
            let isAccepted = node.note(.running, run: .max, to: name(number), maxAgeSeconds: 3_000_000_000)
            #expect(isAccepted == (number < BackupLedger.limitsMax))
            node.wait(seconds: 1)
        }
        #expect(node.records.map(\.destination) == (Array(0..<16) + Array(84..<100)).map(name))
        let leases = Dictionary(uniqueKeysWithValues: (0..<BackupLeases.countMax).map { (name($0), UInt64.max) })
        #expect(try BackupState(ledger: node.ledger, leases: leases).file.count < 80 << 10)
        #expect(throws: Never.self) { try BackupExchange(node.ledger).request }
    }

    @Test("names have no credentials or control characters, and are limited")
    func names() {
        #expect(BackupNotice.name(of: "s3://key:se/cret@bucket/shop") == "s3://bucket/shop")
        #expect(BackupNotice.name(of: "s3://bucket/ops@shop") == "s3://bucket/ops@shop")
        #expect(BackupNotice.name(of: "/a\n\u{1B}[2J") == "/a??[2J")
        let long = "/" + String(repeating: "😀", count: 300) + "x"
        #expect(BackupNotice(.running, destination: BackupNotice.name(of: long), run: 1).refusal == nil)
        for invalid in [long, "", "/a\n"] {
            #expect(BackupNotice(.running, destination: invalid, run: 1).refusal != nil)
        }
    }

    @Test("the file keeps its bytes, and a renewal does not change it")
    func golden() throws {
        var node = Recorder(now: 5)
        node.note(.running, run: 7, maxAgeSeconds: 2)
        node.wait(seconds: 1)
        node.note(.running, run: 7)
        let state = BackupState(ledger: node.ledger.durable, leases: ["/b": 7])
        let file =
            #"{"leases":{"/b":7},"ledger":{"records":[{"destination":"/b","failed":0,"forgotten":0,"#
            + #""limit":{"changed":5,"milliseconds":2000,"since":5},"#
            + #""run":{"heard":6,"id":7,"isEnded":false,"started":6},"succeeded":0}]}}"# + "\n"
        #expect(String(decoding: try state.file, as: UTF8.self) == file)
        #expect(try BackupState(file: Array(file.utf8)) == state)
    }
}
