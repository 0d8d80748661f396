import Foundation
import GyreBase
import Testing

@Suite("The table of formats")
struct FormatTableTests {
    @Test("has one row for each format, in order")
    func isComplete() {
        #expect(FormatVersion.table.map(\.format.rawValue) == Array(1...FormatVersion.newest.rawValue))
    }

    @Test("agrees with the table of versions in upgrade.md")
    func matchesManual() throws {
        let path = URL(fileURLWithPath: #filePath + "/../../../docs/operating/upgrade.md").standardized
        let page = try String(contentsOf: path, encoding: .utf8)
        let rows = FormatVersion.table.reversed().map { row in
            let diskUpgrade =
                switch row.diskUpgrade {
                case .never: "never"
                case .onFirstUse: "on first use"
                case .automatic: "automatically"
                }
            return "| \(row.firstRelease) | \(row.format) | \(diskUpgrade) |"
        }
        let expected = (["| First version | Format | Rollback ends |", "|---|---|---|"] + rows).joined(separator: "\n")
        let section = page.split(separator: "\n").drop { $0 != "## Versions" }
        let documented = section.filter { $0.hasPrefix("|") }.joined(separator: "\n")
        #expect(documented == expected, "Replace the table in upgrade.md with:\n\(expected)")
    }

    @Test("treats an unknown format as one that stays on disks", arguments: [0, 900, UInt16.max])
    func unknown(number: UInt16) {
        let format = FormatVersion(rawValue: number)
        #expect(format.staysOnDisks)
        #expect(format.firstRelease == nil)
    }
}
