import GyreBase
import GyreSystem

/// The names that `gyre backup` gives. Whatever has another name is somebody else's, and is never removed.
enum BackupNames {
    /// The name of the backup that begins at that moment: `20261221T074500Z`.
    static func backup(at milliseconds: UInt64) -> String {
        RFC3339.format(WallTime(milliseconds: milliseconds)).filter { $0 != "-" && $0 != ":" }
    }

    /// What the names of the files of a partition begin with.
    static func start(of partition: Int) -> String {
        let digits = String(partition)
        return String(repeating: "0", count: max(0, 5 - digits.count)) + digits + "-"
    }

    /// Whether it is the name of a backup.
    static func isBackup(_ name: some StringProtocol) -> Bool {
        name.utf8.elementsEqual("00000000T000000Z".utf8) { $1 == UInt8(ascii: "0") ? Self.isDigit($0) : $0 == $1 }
    }

    /// The partition of `PARTITION-BACKUP-HASH.keys` or `.records`; nil for any other name.
    static func partition(ofFile name: String) -> Int? {
        guard let parts = Self.parts(name[...]), parts.count == 3, parts[0].utf8.count == 5, Self.isBackup(parts[1]),
            parts[0].utf8.allSatisfy(Self.isDigit), parts[2].utf8.count == 32,
            parts[2].utf8.allSatisfy({ Self.isDigit($0) || (UInt8(ascii: "a")...UInt8(ascii: "f")).contains($0) })
        else { return nil }
        return Int(parts[0])
    }

    /// Whether it is `BACKUP-PARTITION.keys.part` or `.records.part`, a file that was not written to its end.
    static func isUnfinished(_ name: String) -> Bool {
        guard name.hasSuffix(".part"), let parts = Self.parts(name.dropLast(5)), parts.count == 2 else { return false }
        return Self.isBackup(parts[0]) && !parts[1].isEmpty && parts[1].utf8.allSatisfy(Self.isDigit)
    }

    private static func parts(_ name: Substring) -> [Substring]? {
        guard let end = [".keys", ".records"].first(where: { name.hasSuffix($0) }) else { return nil }
        return name.dropLast(end.count).split(separator: "-", omittingEmptySubsequences: false)
    }

    private static func isDigit(_ byte: UInt8) -> Bool { (UInt8(ascii: "0")...UInt8(ascii: "9")).contains(byte) }
}
