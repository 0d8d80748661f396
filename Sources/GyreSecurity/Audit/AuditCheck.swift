import Glibc
import GyreSystem

/// What was found in the files of an audit log.
package struct AuditReport: Hashable, Sendable {
    /// Something that is not as the log has written it, and where.
    package struct Finding: Hashable, Sendable {
        /// What it is.
        package enum Kind: Hashable, Sendable {
            /// The event with this number was changed, or the lines before the place were put together from two logs.
            case changed(UInt64)
            /// The events with these numbers are not there.
            case missing(ClosedRange<UInt64>)
            /// The numbers begin anew: what was before was removed, or moved where the node could not find it when it started.
            case begunAnew
            /// A line that never was whole, because the node or the disk failed while it was written. Its event is missing, and nothing else.
            case cut
        }

        /// What it is.
        package let kind: Kind
        /// The file.
        package let file: String
        /// The line, from 1 on.
        package let line: Int
    }

    /// The numbers of the first and last event; nil when there is none.
    package internal(set) var events: ClosedRange<UInt64>?
    /// Whole lines.
    package internal(set) var lines = 0
    /// The hash of the last line. No line vouches for that one yet; whoever keeps its hash elsewhere can.
    package internal(set) var lastHash = AuditLink.start.hash
    /// In the order of the events, the first `findingsMax` of them.
    package internal(set) var findings: [Finding] = []
    /// More findings say nothing new.
    package static let findingsMax = 100

    /// Whether nobody has changed anything. Lines that a crash has cut are no change.
    package var isWhole: Bool { self.findings.allSatisfy { $0.kind == .cut } }

    mutating func add(_ kind: Finding.Kind, _ file: String, _ line: Int) {
        guard self.findings.count < Self.findingsMax else { return }
        self.findings.append(Finding(kind: kind, file: file, line: line))
    }
}

extension AuditLog {
    /// Follows the chain through files of one log, given in any order. Blocks for the disk.
    /// - Throws: `AuditError` when a file cannot be read or has nothing of an audit log in it.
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
            // By their time and not by their numbers, which may begin anew.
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

/// The chain so far. Pure value.
private struct AuditChain {
    private(set) var report = AuditReport()
    private var last: AuditLink?
    private var lastPlace = (file: "", line: 0)
    /// Lines that are none, and came after `last`.
    private var broken: [(file: String, line: Int)] = []

    mutating func follow(_ line: ArraySlice<UInt8>, _ file: String, _ number: Int) {
        guard let (link, before) = AuditLine.read(line) else {
            if self.broken.count < AuditReport.findingsMax { self.broken.append((file, number)) }
            return
        }
        let expected = self.last.map { $0.sequence + 1 } ?? link.sequence
        if link.sequence == expected, self.last == nil || before == self.last?.hash {
            // Its predecessor is the one that it was when it was written, so that what is between them never counted.
            self.end()
        } else if link.sequence == 1 {
            self.end()
            self.report.add(.begunAnew, file, number)
        } else if link.sequence > expected {
            self.noteGap(expected...link.sequence - 1, file, number)
        } else {
            // This line knows the hash that the last one had.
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

    /// As many lines that cannot be read as events that are missing are those events, changed beyond recognition.
    private mutating func noteGap(_ missing: ClosedRange<UInt64>, _ file: String, _ number: Int) {
        guard !self.broken.isEmpty, missing.count == self.broken.count else {
            return self.report.add(.missing(missing), file, number)
        }
        for (sequence, place) in zip(missing, self.broken) {
            self.report.add(.changed(sequence), place.file, place.line)
        }
    }

    /// What is broken at the end, or before a line that continues the chain, was cut off.
    mutating func end() {
        for place in self.broken { self.report.add(.cut, place.file, place.line) }
        self.broken = []
    }
}

/// Reads a file line by line, in as much memory as a line takes.
private enum AuditLines {
    /// Calls `body` with each line that is not empty and its number, until that says false. Of a line that is longer than any of a log it sees
    /// the beginning.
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
