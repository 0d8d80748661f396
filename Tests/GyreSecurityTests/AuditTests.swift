import Foundation
import GyreSecurity
import NIOCore
import Synchronization
import TestSize
import Testing

/// An audit log in a directory of its own.
private final class AuditBench {
    let workshop: Workshop
    let path: String
    var options: AuditOptions
    /// What the log has said of the file: a reason, or nothing when it could be written again.
    let changes = Changes()

    final class Changes: Sendable {
        private let all = Mutex<[String?]>([])
        var list: [String?] { self.all.withLock { $0 } }
        func add(_ error: AuditError?) { self.all.withLock { $0.append(error?.description) } }
    }

    init() throws {
        self.workshop = try Workshop()
        self.path = self.workshop.file("audit.log")
        self.options = AuditOptions(path: self.path, node: "n1")
    }

    func openAtOnce() throws -> AuditLog { try AuditLog(self.options) { [changes] in changes.add($0) } }

    /// A process that another test starts shares the lock until it runs its own program, which may be after the last log was closed.
    func open() throws -> AuditLog {
        for _ in 0..<3_000 {
            do { return try self.openAtOnce() } catch {
                guard "\(error)".contains("another process is using") else { throw error }
                usleep(10_000)
            }
        }
        return try self.openAtOnce()
    }

    func lines(_ name: String = "audit.log") throws -> [String] {
        String(decoding: try self.workshop.bytes(name), as: UTF8.self).split(separator: "\n").map(String.init)
    }

    /// The fields of a line.
    func fields(_ line: String) throws -> [String: Any] {
        try #require(try JSONSerialization.jsonObject(with: Data(line.utf8)) as? [String: Any])
    }

    var files: [String] {
        get throws {
            try FileManager.default.contentsOfDirectory(atPath: self.workshop.path).filter { $0.hasPrefix("audit.log") }
                .map(self.workshop.file)
        }
    }

    func verify() throws -> AuditReport { try AuditLog.verify(self.files) }

    static func event(_ number: Int = 0, _ category: AuditEvent.Category = .denied, isFromOwner: Bool = false)
        -> AuditEvent
    {
        AuditEvent(
            category, user: AuditText("ada"), address: "10.0.0.9:5000", listener: "resp", operation: "GET",
            bucket: AuditText("b\(number)"), key: AuditText("k"), result: "NOPERM", isFromOwner: isFromOwner)
    }
}

@Suite("The audit log")
struct AuditLogTests {
    @Test("has a line for each event, with everything but what was not asked for")
    func line() async throws {
        let bench = try AuditBench()
        let log = try bench.open()
        log.note(AuditBench.event())
        await log.close()
        let lines = try bench.lines()
        #expect(lines.count == 3)
        let fields = try bench.fields(lines[1])
        #expect(
            fields.compactMapValues { $0 as? String }.filter { $0.key != "time" && $0.key != "before" } == [
                "node": "n1", "category": "denied", "user": "ada", "address": "10.0.0.9:5000", "listener": "resp",
                "operation": "GET", "bucket": "b0", "result": "NOPERM",
            ])
        #expect(fields["seq"] as? Int == 2)
        #expect((fields["time"] as? String)?.wholeMatch(of: /20\d\d-\d\d-\d\dT\d\d:\d\d:\d\d\.\d{3}Z/) != nil)
        #expect(try bench.workshop.mode("audit.log") == 0o600)
        // As anybody can check it.
        let hash = try bench.workshop.run("sed -n 2p audit.log | tr -d '\\n' | sha256sum").text.prefix(64)
        #expect(lines[2].contains(hash))
        bench.options.hasKeys = true
        let other = try bench.open()
        other.note(AuditBench.event())
        await other.close()
        #expect(try bench.fields(bench.lines()[4])["key"] as? String == "k")
    }

    @Test("keeps one event on one line, whatever a client calls itself")
    func hostileText() async throws {
        let bench = try AuditBench()
        let log = try bench.open()
        let cases: [([UInt8], String)] = [
            (Array("a\nb\r\u{0}\u{1B}[2J".utf8), "a\nb\r\u{0}\u{1B}[2J"),
            (Array("a\",\"seq\":1}".utf8), "a\",\"seq\":1}"),
            (Array("ü\u{202E}\u{2028}\u{85}🙂".utf8), "ü\u{202E}\u{2028}\u{85}🙂"), ([0x61, 0xFF, 0xC3], "a\\xff\\xc3"),
            (Array(#"a\xff"#.utf8), #"a\\xff"#), ([0xC3, 0xBC, 0x80, 0x5C], #"ü\x80\\"#),
            (Array(repeating: 0x61, count: 300), String(repeating: "a", count: 256) + "…"),
            (Array(String(repeating: "🙂", count: 70).utf8), String(repeating: "🙂", count: 64) + "…"),
            (Array(("aa" + String(repeating: "🙂", count: 70)).utf8), "aa" + String(repeating: "🙂", count: 63) + "…"),
        ]
        for (bytes, _) in cases {
            var event = AuditBench.event()
            event.user = AuditText(ByteBuffer(bytes: bytes))
            log.note(event)
        }
        await log.close()
        let lines = try bench.lines()
        #expect(lines.count == cases.count + 2)
        for (line, (_, text)) in zip(lines.dropFirst(), cases) {
            #expect(try bench.fields(line)["user"] as? String == text)
            #expect(
                !line.unicodeScalars.contains {
                    $0.value < 32 || $0 == "\u{202E}" || $0 == "\u{2028}" || $0 == "\u{85}"
                })
        }
        #expect(try bench.verify().findings == [])
    }

    @Test("goes on where it was: over restarts, crashes and other programs that move the file")
    func continuation() async throws {
        let bench = try AuditBench()
        for round in 0..<3 {
            let log = try bench.open()
            #expect(throws: AuditError.self) { try bench.openAtOnce() }
            try await log.record(AuditBench.event(round, .admin))
            await log.close()
        }
        #expect(try bench.verify().events == 1...9)
        // A crash in the middle of a line, in one that lacks only its end, and in the first of a file.
        try bench.workshop.make("head -c 30 audit.log >part; cat part >>audit.log")
        await (try bench.open()).close()
        try bench.workshop.make("head -c -1 audit.log >part; mv part audit.log")
        await (try bench.open()).close()
        try bench.workshop.make("mv audit.log audit.log.1; head -c 20 audit.log.1 >audit.log")
        let log = try bench.open()
        try await log.record(AuditBench.event(9, .admin))
        try bench.workshop.make("mv audit.log.1 audit.log.2; mv audit.log audit.log.1")
        log.reopen()
        try await log.record(AuditBench.event(10, .admin))
        await log.close()
        let report = try bench.verify()
        #expect(report.events == 1...17 && report.lines == 17 && report.isWhole)
        #expect(report.findings.map(\.kind) == [.cut, .cut])
        #expect(try bench.lines().count == 2)
    }

    @Test("rotates under load without losing a line or the chain, and keeps as many files as it may")
    func rotation() async throws {
        let bench = try AuditBench()
        bench.options.bytesMax = AuditOptions.bytesLeast
        bench.options.filesMax = 4
        let log = try bench.open()
        await withTaskGroup(of: Void.self) { group in
            for task in 0..<4 {
                group.addTask {
                    for number in 0..<1_000 {
                        log.note(AuditBench.event(number, .write))
                        if number % 100 == task { try? await log.record(AuditBench.event(number, .admin)) }
                    }
                }
            }
        }
        await log.close()
        let figures = log.figures
        #expect(figures.written == 4_042 && figures.dropped == 0 && figures.refused == 0, "\(figures)")
        let files = try bench.files
        #expect(files.count == 4)
        for file in files {
            let bytes = try #require(try FileManager.default.attributesOfItem(atPath: file)[.size] as? Int)
            #expect(bytes <= AuditOptions.bytesLeast)
        }
        let report = try bench.verify()
        #expect(report.findings == [] && report.events?.upperBound == 4_042 && (report.events?.lowerBound ?? 0) > 1)
    }

    @Test("drops what it cannot keep, says how many that were, and lets commands through")
    func flood() async throws {
        let bench = try AuditBench()
        bench.options.waitingBytesMax = 100_000
        let log = try bench.open()
        for number in 0..<TestSize.choose(short: 20_000, long: 100_000) { log.note(AuditBench.event(number, .read)) }
        try await log.record(AuditBench.event(0, .admin))
        await log.close()
        await #expect(throws: AuditError.self) { try await log.record(AuditBench.event(0, .admin)) }
        let dropped = log.figures.dropped
        // The owner of the files is not locked out by a log that is closed or full.
        try await log.record(AuditBench.event(0, .admin, isFromOwner: true))
        #expect(log.figures.dropped == dropped + 1)
        #expect(dropped > 0 && log.figures.written > 100)
        let counts = try bench.lines().filter { $0.contains(#""operation":"dropped""#) }.map {
            try bench.fields($0)["count"]
        }
        #expect(counts.compactMap { $0 as? Int }.reduce(0, +) == Int(dropped))
        #expect(try bench.verify().findings == [])
    }

    @Test("without its directory it refuses commands, except over the node's own socket, and makes up for it later")
    func outage() async throws {
        let bench = try AuditBench()
        try bench.workshop.make("mkdir d")
        bench.options.path = bench.workshop.file("d/audit.log")
        let log = try bench.open()
        try await log.record(AuditBench.event(1, .admin))
        try bench.workshop.make("mv d gone")
        log.note(AuditBench.event(2))
        await #expect(throws: AuditError.self) { try await log.record(AuditBench.event(3, .admin)) }
        try await log.record(AuditBench.event(4, .admin, isFromOwner: true))
        #expect(log.figures.isFailing && log.figures.refused == 1)
        #expect(bench.changes.list.count == 1 && bench.changes.list[0]?.contains("d/audit.log") == true)
        try bench.workshop.make("mv gone d")
        while log.figures.isFailing { try await Task.sleep(for: .milliseconds(20)) }
        #expect(bench.changes.list.count == 2 && bench.changes.list.last == .some(nil))
        await log.close()
        let buckets = try bench.lines("d/audit.log").compactMap { try bench.fields($0)["bucket"] as? String }
        #expect(buckets == ["b1", "b2", "b4"])
        #expect(try AuditLog.verify([bench.options.path]).findings == [])
    }

    @Test("on a full disk it takes back half a line, and goes on when there is room")
    func fullDisk() async throws {
        // A limit of the process would be one for all tests, and a small disk takes root.
        let bench = try AuditBench()
        guard try bench.workshop.run("mkdir d && mount -t tmpfs -o size=128k none d").code == 0 else { return }
        defer { _ = try? bench.workshop.run("umount -l d") }
        bench.options.path = bench.workshop.file("d/audit.log")
        let log = try bench.open()
        try bench.workshop.make("head -c 110000 /dev/zero >d/other")
        for number in 0..<200 { log.note(AuditBench.event(number)) }
        await #expect(throws: AuditError.self) { try await log.record(AuditBench.event(0, .admin)) }
        #expect(try AuditLog.verify([bench.options.path]).findings == [])
        try bench.workshop.make("rm d/other")
        while log.figures.isFailing { try await Task.sleep(for: .milliseconds(20)) }
        await log.close()
        let report = try AuditLog.verify([bench.options.path])
        #expect(report.findings == [] && report.events == 1...202)
    }

    @Test("refuses to begin in what is no audit log")
    func otherFiles() throws {
        let bench = try AuditBench()
        try bench.workshop.write("something of value\n", to: "audit.log")
        #expect(throws: AuditError.self) { try bench.open() }
        #expect(throws: AuditError.self) { try bench.verify() }
        #expect(try bench.lines() == ["something of value"])
        for path in ["/dev/null", bench.workshop.path, bench.workshop.file("none/audit.log")] {
            bench.options.path = path
            #expect(throws: AuditError.self, "\(path)") { try bench.open() }
        }
    }
}

@Suite("The check of an audit log")
struct AuditCheckTests {
    typealias Kind = AuditReport.Finding.Kind

    @Test(
        "says what was done to it, and where",
        arguments: [
            (":", [], 0), ("sed -i '4s/ada/bob/' audit.log", [.changed(4)], 4),
            ("sed -i 4d audit.log", [.missing(4...4)], 4),
            ("sed -i 4,6d audit.log", [.missing(4...6)], 4), ("sed -i '4s/.*/gone/' audit.log", [.changed(4)], 4),
            ("sed -i '4s/\"seq\":4/\"seq\":5/' audit.log", [.missing(4...4), .changed(5)], 4),
            ("sed -i '3{h;d};4{G}' audit.log", [.missing(3...3), .changed(4), .missing(4...4)], 3),
            ("head -c -40 audit.log >a; mv a audit.log", [.cut], 12), ("sed -i '4{p}' audit.log", [.changed(4)], 4),
            ("sed -i '4a {\"seq\":' audit.log", [.cut], 5), ("sed -i 1,3d audit.log", [], 0),
            ("sed 3,5p -n audit.log >audit.log.2; sed -i 1,5d audit.log", [], 0),
            ("head -c 3000000 /dev/zero >>audit.log", [.cut], 13),
        ] as [(String, [Kind], Int)])
    func damage(_ script: String, _ kinds: [Kind], _ line: Int) async throws {
        let bench = try AuditBench()
        let log = try bench.open()
        for number in 0..<10 { log.note(AuditBench.event(number)) }
        await log.close()
        try bench.workshop.make(script)
        let report = try bench.verify()
        #expect(report.findings.first?.line ?? 0 == line, "\(report.findings)")
        #expect(
            Array(report.findings.map(\.kind).prefix(kinds.count)) == kinds
                && (report.findings.isEmpty == kinds.isEmpty))
        #expect(report.isWhole == kinds.allSatisfy { $0 == .cut })
    }

    @Test("tells two logs that follow each other from one")
    func begunAnew() async throws {
        let bench = try AuditBench()
        await (try bench.open()).close()
        // Where a node does not look for it.
        try bench.workshop.make("mv audit.log audit.log-2026")
        try await Task.sleep(for: .milliseconds(5))
        await (try bench.open()).close()
        #expect(try bench.verify().findings.map(\.kind) == [.begunAnew])
        #expect(throws: AuditError.self) { try AuditLog.verify([bench.workshop.file("none")]) }
        #expect(try AuditLog.verify([]).events == nil)
    }
}
