import GyreBase
import GyreMembership
import GyreMessages
import GyreReports

extension StatusSummary {
    /// One column of `gyre status`.
    private struct Column {
        let heading: String
        let isNumber: Bool
        /// Returns the cell for a row. `isShort` selects the abbreviated form for a narrow terminal.
        let text: (Row, _ isShort: Bool) -> String
        /// The cell text that means "nothing to report". Columns that contain only this text are dropped first.
        let nothing: String?

        init(
            _ heading: String, isNumber: Bool = false, nothing: String? = nil,
            _ text: @escaping (Row, _ isShort: Bool) -> String
        ) {
            self.heading = heading
            self.isNumber = isNumber
            self.nothing = nothing
            self.text = text
        }
    }

    private static func size(_ bytes: UInt64?, _ isShort: Bool) -> String {
        guard let bytes else { return "-" }
        let text = byteText(bytes)
        // 61.2 GiB becomes 61.2G.
        return isShort ? text.filter { $0 != " " && $0 != "i" && $0 != "B" } : text
    }

    /// Formats a transfer's remaining partitions, rate and remaining time. The short form has only the partitions; the
    /// rate and time are then printed on a separate line.
    private static func text(of transfer: Transfer?, _ isShort: Bool) -> String {
        guard let transfer else { return "-" }
        if transfer.bytesPerSecond == 0 || isShort { return "\(transfer.partitionsLeft)" }
        let left = transfer.estimateSeconds.map { ", \($0)s left" } ?? ""
        return "\(transfer.partitionsLeft) (\(byteText(transfer.bytesPerSecond))/s\(left))"
    }

    private static var columns: [Column] {
        [
            .init("NAME") { row, _ in row.record.name }, .init("STATE") { row, _ in row.state },
            .init("ADDRESS") { row, _ in row.record.address.description },
            .init("ZONE", nothing: "-") { row, _ in row.record.zone.isEmpty ? "-" : row.record.zone },
            .init("SHARE", isNumber: true) { row, _ in percentText(row.share) },
            .init("KEYS", isNumber: true) { row, _ in row.keys.map { String($0) } ?? "-" },
            .init("DISK", isNumber: true) { row, isShort in Self.size(row.diskBytes, isShort) },
            .init("FREE", isNumber: true) { row, isShort in Self.size(row.room?.freeBytes, isShort) },
            .init("HINTS", isNumber: true, nothing: "0") { row, _ in String(row.backlog.count) },
            .init("LAG", isNumber: true, nothing: "0s") { row, _ in "\(row.backlog.lagSeconds)s" },
            .init("TRANSFERS", isNumber: true, nothing: "0") { row, isShort in Self.text(of: row.transfer, isShort) },
            .init("VERSION") { row, _ in row.record.softwareVersion },
        ]
    }

    /// The columns to drop, in order, while the table is still too wide.
    private static let lessImportant = ["VERSION", "SHARE", "ZONE", "FREE", "DISK", "KEYS", "LAG", "ADDRESS"]

    /// The human-readable status. Removed members are included only with `all`. On a narrow terminal, columns are
    /// shortened or dropped to fit.
    func lines(all: Bool) -> [String] {
        let rows = self.rows.filter { all || $0.state != "removed" }
        func table(_ columns: [Column], isShort: Bool) -> [String] {
            var table = TextTable(columns.map { .init($0.heading, isNumber: $0.isNumber) })
            for row in rows { table.add(columns.map { $0.text(row, isShort) }) }
            return table.lines
        }
        let whole = table(Self.columns, isShort: false)
        let notes: [String?] = [
            self.clusterID.map { "cluster ID \($0)" }, self.regions.text, self.versions, self.staleSettings,
            self.strictness.text,
        ]
        let versions =
            (notes + self.notes.map { "note: \($0)" } + [self.deletions, self.openness]).compactMap { $0 }
            + self.backups.lines
        guard let width = StandardStreams.columns else {
            return whole + versions + [self.problems.isEmpty ? "healthy" : self.problems.joined(separator: "; ")]
        }
        let last =
            (versions + self.problems).flatMap { TerminalText.wrapped($0, width: width) }
            + (self.problems.isEmpty ? ["healthy"] : [])
        func fits(_ lines: [String]) -> Bool { lines.allSatisfy { $0.count <= width } }
        if fits(whole) { return whole + last }
        var columns = Self.columns.filter { column in
            column.nothing == nil || rows.contains { ![column.nothing, "-"].contains(column.text($0, true)) }
        }
        var lines = table(columns, isShort: true)
        for heading in Self.lessImportant where !fits(lines) {
            columns.removeAll { $0.heading == heading }
            lines = table(columns, isShort: true)
        }
        let moves = rows.compactMap { row -> String? in
            guard let transfer = row.transfer, transfer.bytesPerSecond > 0 else { return nil }
            return "partitions left to transfer on \(row.record.name): \(Self.text(of: transfer, false))"
        }
        return lines + moves + last
    }

    /// The status as one line, for monitoring.
    var line: String {
        let count = self.rows.count { $0.state != "removed" }
        return self.problems.isEmpty
            ? "healthy: \(count) \(count == 1 ? "node" : "nodes")"
            : "not healthy: \(self.problems.joined(separator: "; "))"
    }
}
