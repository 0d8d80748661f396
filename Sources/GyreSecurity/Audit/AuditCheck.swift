import Glibc
import GyreSystem

/// The result of verifying the files of an audit log.
package struct AuditReport: Hashable, Sendable {
    /// An inconsistency in the log, and its location.
    package struct Finding: Hashable, Sendable {
        package enum Kind: Hashable, Sendable {
            /// The event with this sequence number was modified, or lines from two logs were spliced together here.
            case changed(UInt64)
            /// The events with these sequence numbers are missing.
            case missing(ClosedRange<UInt64>)
            /// The sequence numbers restart. The earlier log was deleted, or moved where the node could not find it at
            /// startup.
            case begunAnew
            /// An incomplete line, left by a node or disk failure during the write. Only the event on this line is
            /// lost.
            case cut
        }

        package let kind: Kind
        package let file: String
        /// The line number, starting at 1.
        package let line: Int
    }

    /// The sequence numbers of the first and last events. Nil if the log is empty.
    package internal(set) var events: ClosedRange<UInt64>?
    /// The number of complete lines.
    package internal(set) var lines = 0
    /// The hash of the last line. No later line records it, so an operator must store it elsewhere to detect changes to
    /// that line.
    package internal(set) var lastHash = AuditLink.start.hash
    /// The first `findingsMax` findings, in log order.
    package internal(set) var findings: [Finding] = []
    /// Findings beyond this number are dropped, because they add no information.
    package static let findingsMax = 100

    /// Whether the log is free of tampering. Lines truncated by a crash do not count as tampering.
    package var isWhole: Bool { self.findings.allSatisfy { $0.kind == .cut } }

    mutating func add(_ kind: Finding.Kind, _ file: String, _ line: Int) {
        guard self.findings.count < Self.findingsMax else { return }
        self.findings.append(Finding(kind: kind, file: file, line: line))
    }
}

extension AuditLog {
    /// Verifies the hash chain across the files of one log, which may be given in any order. Blocks on disk I/O.
    /// - Throws: `AuditError` if a file cannot be read or is not an audit log.
    package static func verify(_ paths: [String]) throws(AuditError) -> AuditReport {
        var files: [(begin: String, path: String)] = []
        for path in paths {
            var begin: String?
            var isEmpty = true
            try AuditLines.each(of: path) { line, _ in
                isEmpty = false
                begin = AuditLine.read(line) == nil ? nil : AuditLine.time(of: line)
                return begin == nil
            }
            // Files are ordered by timestamp, because sequence numbers can restart.
            if let begin {
                files.append((begin, path))
            } else if !isEmpty {
                throw AuditError("\(path) is not an audit log; if it is compressed, decompress it first")
            }
        }
        var chain = AuditChain()
        for (_, path) in files.sorted(by: { $0.begin < $1.begin }) {
            try AuditLines.each(of: path) { line, number in
                chain.follow(line, path, number)
                return true
            }
        }
        chain.end()
        return chain.report
    }
}

/// The state of the verification after the lines read so far.
private struct AuditChain {
    private(set) var report = AuditReport()
    private var last: AuditLink?
    private var lastPlace = (file: "", line: 0)
    /// The unparsable lines that follow `last`.
    private var broken: [(file: String, line: Int)] = []

    mutating func follow(_ line: ArraySlice<UInt8>, _ file: String, _ number: Int) {
        guard let (link, before) = AuditLine.read(line) else {
            if self.broken.count < AuditReport.findingsMax { self.broken.append((file, number)) }
            return
        }
        let expected = self.last.map { $0.sequence + 1 } ?? link.sequence
        if link.sequence == expected, self.last == nil || before == self.last?.hash {
            // The chain is intact, so any unparsable lines in between were never part of it.
            self.end()
        } else if link.sequence == 1 {
            self.end()
            self.report.add(.begunAnew, file, number)
        } else if link.sequence > expected {
            self.noteGap(expected...link.sequence - 1, file, number)
        } else {
            // The previous line was modified: its hash differs from the hash that this line records for it.
            self.report.add(.changed(expected - 1), self.lastPlace.file, self.lastPlace.line)
        }
        self.broken = []
        self.last = link
        self.lastPlace = (file, number)
        self.report.lines += 1
        self.report.lastHash = link.hash
        let first = min(self.report.events?.lowerBound ?? link.sequence, link.sequence)
        self.report.events = first...max(self.report.events?.upperBound ?? link.sequence, link.sequence)
    }

    /// Reports a gap in the sequence. If the gap contains one unparsable line for each missing event, those events are
    /// reported as changed instead of missing.
    private mutating func noteGap(_ missing: ClosedRange<UInt64>, _ file: String, _ number: Int) {
        guard !self.broken.isEmpty, missing.count == self.broken.count else {
            return self.report.add(.missing(missing), file, number)
        }
        for (sequence, place) in zip(missing, self.broken) {
            self.report.add(.changed(sequence), place.file, place.line)
        }
    }

    /// Reports the pending unparsable lines as truncated. Call this at the end of the log, or before a line that
    /// continues the chain.
    mutating func end() {
        for place in self.broken { self.report.add(.cut, place.file, place.line) }
        self.broken = []
    }
}

/// Reads a file line by line, using bounded memory.
private enum AuditLines {
    /// Calls `body` with each non-empty line and its number, until `body` returns false. If a line is too long for an
    /// audit log, `body` may receive only its beginning.
    static func each(
        of path: String, _ body: (ArraySlice<UInt8>, _ number: Int) -> Bool
    ) throws(AuditError) {
        let descriptor = open(path, O_RDONLY | O_CLOEXEC)
        guard descriptor >= 0 else { throw AuditError(FileError("open", path)) }
        defer { close(descriptor) }
        var waiting: [UInt8] = []
        var chunk = [UInt8](repeating: 0, count: 1 << 20)
        var number = 0
        var isTooLong = false
        while true {
            let count = chunk.withUnsafeMutableBytes { read(descriptor, $0.baseAddress, $0.count) }
            guard count >= 0 else {
                if errno == EINTR { continue }
                throw AuditError(FileError("read", path))
            }
            if count == 0 { break }
            waiting += chunk[..<count]
            var rest = waiting[...]
            while let end = rest.firstIndex(of: UInt8(ascii: "\n")) {
                number += 1
                if end > rest.startIndex, !isTooLong, !body(rest[..<end], number) { return }
                isTooLong = false
                rest = rest[(end + 1)...]
            }
            if rest.count > AuditLine.bytesMax {
                if !isTooLong, !body(rest, number + 1) { return }
                isTooLong = true
            }
            waiting = isTooLong ? [] : Array(rest)
        }
        if !waiting.isEmpty { _ = body(waiting[...], number + 1) }
    }
}
