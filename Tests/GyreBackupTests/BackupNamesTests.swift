import Testing

@testable import GyreBackup

@Suite("The names in a directory of backups")
struct BackupNamesTests {
    private static let hash = "863e2a5bd14922d5b78b5e98c2fc9b54"

    @Test func itsOwnAreKnown() {
        let backup = BackupNames.backup(at: 1_797_839_100_999)
        #expect(backup == "20261221T074500Z" && BackupNames.isBackup(backup))
        for (start, partition) in ["00000": 0, "00063": 63, "65535": 65_535] {
            for end in [".keys", ".records"] {
                let file = "\(start)-\(backup)-\(Self.hash)\(end)"
                #expect(BackupNames.partition(ofFile: file) == partition)
                #expect(BackupNames.owner(ofFile: file) == BackupNames.noOwner)
                #expect(BackupNames.isUnfinished("\(backup)-\(partition)\(end).part"))
            }
        }
    }

    /// Older versions remove only the files that have a partition in their names.
    @Test func sharedFilesHaveAnOwnerAndNoPartition() {
        let owner = "0000000000012345"
        let records = BackupNames.dataFile(.records, owner: owner, backup: "20261221T074500Z", hash: Self.hash)
        #expect(records == "0000000000012345-20261221T074500Z-\(Self.hash).records")
        #expect(BackupNames.hash(ofDataFile: records) == Self.hash)
        for file in [records] + [nil, "20261221T074500Z"].map({ BackupNames.checkpoint(of: owner, after: $0) }) {
            #expect(BackupNames.owner(ofFile: file) == owner && BackupNames.partition(ofFile: file) == nil)
            #expect(BackupNames.isUnfinished(file + ".part"))
        }
    }

    @Test(arguments: [
        "", ".keys", "film.part", "7-house.keys", "--.records", "20261221T074500Z-.keys.part",
        "20261221T074500Z-1.pdf.part", "+0001-20261221T074500Z-\(hash).keys", "00001-yesterday-\(hash).keys",
        "00001-20261221T074500Z-\(hash).keys.bak", "00001-20261221T074500Z-\(hash.uppercased()).keys",
        ".00001-20261221T074500Z-\(hash).keys", "model.checkpoint", "0000000000012345-model.checkpoint",
        "000000000001234g-20261221T074500Z-\(hash).keys",
    ])
    func anyOtherIsSomebodyElses(name: String) {
        #expect(BackupNames.partition(ofFile: name) == nil && !BackupNames.isUnfinished(name))
        #expect(!BackupNames.isBackup(name) && BackupNames.owner(ofFile: name) == nil)
    }
}
