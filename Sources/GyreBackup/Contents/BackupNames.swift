import GyreBase
import GyreSystem

/// What a data file contains.
enum DataFileKind: CaseIterable {
    /// The records of objects.
    case records
    /// The indexes of partitions.
    case keys

    var suffix: String {
        switch self {
        case .records: ".records"
        case .keys: ".keys"
        }
    }
}

/// The names that `gyre backup` gives to files. A file with any other name belongs to another program, and is never removed.
///
/// The *owner* in a name is the cluster ID, or `noOwner` for a cluster that is too old to have one.
enum BackupNames {
    static let files = "files"
    static let receipt = "receipt.json"
    static let manifest = "manifest"
    static let checksums = "checksums.txt"
    static let buckets = "buckets"
    static let users = "users"
    static let noOwner = "0000000000000000"

    private static let checkpointSuffix = ".checkpoint"
    private static let unfinishedSuffix = ".part"

    /// The name of a backup that starts at the given time, such as `20261221T074500Z`.
    static func backup(at milliseconds: UInt64) -> String {
        RFC3339.format(WallTime(milliseconds: milliseconds)).filter { $0 != "-" && $0 != ":" }
    }

    /// Whether `name` has the form of a backup name.
    static func isBackup(_ name: some StringProtocol) -> Bool {
        name.utf8.elementsEqual("00000000T000000Z".utf8) { $1 == UInt8(ascii: "0") ? Self.isDigit($0) : $0 == $1 }
    }

    /// The name of the empty marker file that exists in a backup's folder while the backup is being written.
    static func marker(of owner: String) -> String { owner + ".unfinished" }

    /// The name of the manifest of an unfinished backup, in the folder of data files.
    ///
    /// It includes the name of the cluster's latest complete backup. The next complete backup thereby makes the
    /// checkpoint obsolete, even if a delayed request stores it later.
    static func checkpoint(of owner: String, after latest: String?) -> String {
        owner + (latest.map { "-\($0)" } ?? "") + Self.checkpointSuffix
    }

    /// The name of a data file: `OWNER-BACKUP-HASH`, followed by `.records` or `.keys`.
    static func dataFile(_ kind: DataFileKind, owner: String, backup: String, hash: String) -> String {
        "\(owner)-\(backup)-\(hash)\(kind.suffix)"
    }

    /// The path of a data file in its destination.
    static func path(ofDataFile name: String) -> String { "\(Self.files)/\(name)" }

    /// The hash in the name of a data file of any format.
    static func hash(ofDataFile name: String) -> String { String(name.split(separator: "-").last?.prefix(32) ?? "") }

    /// The owner of a data file or checkpoint; nil for any other name. The files of formats 1 to 6 have `noOwner`.
    static func owner(ofFile name: String) -> String? {
        if Self.partition(ofFile: name) != nil { return Self.noOwner }
        guard let start = Self.start(ofCheckpoint: name) ?? Self.start(ofDataFile: name),
            Self.isHexadecimal(start, digits: 16)
        else { return nil }
        return String(start)
    }

    /// The partition number in the name of a data file of formats 1 to 6 (`PARTITION-BACKUP-HASH.keys` or `.records`);
    /// nil for any other name.
    static func partition(ofFile name: String) -> Int? {
        guard let start = Self.start(ofDataFile: name), start.utf8.count == 5, start.utf8.allSatisfy(Self.isDigit)
        else { return nil }
        return Int(start)
    }

    /// Whether `name` denotes a partly written file. Older versions named these `BACKUP-PARTITION.keys.part` or
    /// `.records.part`.
    static func isUnfinished(_ name: String) -> Bool {
        guard name.hasSuffix(Self.unfinishedSuffix) else { return false }
        let stem = name.dropLast(Self.unfinishedSuffix.count)
        if Self.owner(ofFile: String(stem)) != nil { return Self.partition(ofFile: String(stem)) == nil }
        guard let parts = Self.parts(stem), parts.count == 2 else { return false }
        return Self.isBackup(parts[0]) && !parts[1].isEmpty && parts[1].utf8.allSatisfy(Self.isDigit)
    }

    /// The part `START` of a name of the form `START.checkpoint` or `START-BACKUP.checkpoint`; nil for any other name.
    private static func start(ofCheckpoint name: String) -> Substring? {
        guard name.hasSuffix(Self.checkpointSuffix) else { return nil }
        let parts = name.dropLast(Self.checkpointSuffix.count)
            .split(separator: "-", maxSplits: 1, omittingEmptySubsequences: false)
        return parts.dropFirst().allSatisfy { Self.isBackup($0) } ? parts.first : nil
    }

    /// The part `START` of a name of the form `START-BACKUP-HASH.keys` or `.records`; nil for any other name.
    private static func start(ofDataFile name: String) -> Substring? {
        guard let parts = Self.parts(name[...]), parts.count == 3, Self.isBackup(parts[1]),
            Self.isHexadecimal(parts[2], digits: 32)
        else { return nil }
        return parts[0]
    }

    private static func parts(_ name: Substring) -> [Substring]? {
        guard let kind = DataFileKind.allCases.first(where: { name.hasSuffix($0.suffix) }) else { return nil }
        return name.dropLast(kind.suffix.count).split(separator: "-", omittingEmptySubsequences: false)
    }

    private static func isHexadecimal(_ text: Substring, digits: Int) -> Bool {
        text.utf8.count == digits
            && text.utf8.allSatisfy { Self.isDigit($0) || (UInt8(ascii: "a")...UInt8(ascii: "f")).contains($0) }
    }

    private static func isDigit(_ byte: UInt8) -> Bool { (UInt8(ascii: "0")...UInt8(ascii: "9")).contains(byte) }
}
