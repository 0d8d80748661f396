import Testing

@testable import GyreBackup

@Suite("The names in a directory of backups")
struct BackupNamesTests {
    private static let hash = "863e2a5bd14922d5b78b5e98c2fc9b54"

    @Test func itsOwnAreKnown() {
        let backup = BackupNames.backup(at: 1_797_839_100_999)
        #expect(backup == "20261221T074500Z" && BackupNames.isBackup(backup))
        for partition in [0, 63, 65_535] {
            for end in [".keys", ".records"] {
                let file = "\(BackupNames.start(of: partition))\(backup)-\(Self.hash)\(end)"
                #expect(BackupNames.partition(ofFile: file) == partition)
                #expect(BackupNames.isUnfinished("\(backup)-\(partition)\(end).part"))
            }
        }
    }

    @Test(arguments: [
        "", ".keys", "film.part", "7-house.keys", "--.records", "20261221T074500Z-.keys.part",
        "20261221T074500Z-1.pdf.part", "+0001-20261221T074500Z-\(hash).keys", "00001-yesterday-\(hash).keys",
        "00001-20261221T074500Z-\(hash).keys.bak", "00001-20261221T074500Z-\(hash.uppercased()).keys",
        ".00001-20261221T074500Z-\(hash).keys",
    ])
    func anyOtherIsSomebodyElses(name: String) {
        #expect(BackupNames.partition(ofFile: name) == nil && !BackupNames.isUnfinished(name))
        #expect(!BackupNames.isBackup(name))
    }
}
