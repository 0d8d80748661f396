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
        let rows = try String(contentsOf: path, encoding: .utf8).split(separator: "\n").filter { $0.hasPrefix("| 0.") }
        let documented = rows.filter { !$0.contains("| no new format |") }.map { row in
            row.split(separator: "|").prefix(3).map { $0.prefix { $0 != ":" }.trimmingCharacters(in: .whitespaces) }
        }
        let expected = FormatVersion.table.reversed().map { row in
            let diskUpgrade =
                switch row.diskUpgrade {
                case .never: "never"
                case .onFirstUse: "on first use"
                case .automatic: "automatically"
                }
            return [row.firstRelease, row.format.description, diskUpgrade]
        }
        #expect(documented == expected)
    }

    @Test("treats an unknown format as one that stays on disks", arguments: [0, 900, UInt16.max])
    func unknown(number: UInt16) {
        let format = FormatVersion(rawValue: number)
        #expect(format.staysOnDisks)
        #expect(format.firstRelease == nil)
    }
}
