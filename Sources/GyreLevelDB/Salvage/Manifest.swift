/// The tables and the log that make up a store, according to LevelDB's manifest.
///
/// The manifest has the record format of a log (`doc/log_format.md`), and each record is an edit (`db/version_edit.cc`).
struct Manifest {
    struct Table {
        let bytes: Int
        let keys: KeyRange
    }

    private enum Tag: UInt64 {
        case comparator = 1
        case logNumber = 2
        case nextFileNumber = 3
        case lastSequence = 4
        case compactPointer = 5
        case deletedFile = 6
        case newFile = 7
        case previousLogNumber = 9
    }

    private(set) var tables: [UInt64: Table] = [:]
    /// The oldest log whose writes are not in a table yet. It is 0 in a store that was never opened.
    private(set) var logNumber: UInt64 = 0

    /// The highest sequence number that had been written at the last edit.
    private(set) var lastSequence: UInt64 = 0
    let editCount: Int

    /// Returns nil if the manifest is damaged. Like LevelDB, it ignores an incomplete last record.
    init?(_ bytes: [UInt8]) {
        guard let edits = bytes.withUnsafeBytes({ LogTail.writes(in: $0) }) else { return nil }
        self.editCount = edits.count
        var seen: Set<Tag> = []
        for edit in edits {
            var reader = LevelDBReader(edit[...])
            while !reader.isAtEnd {
                guard let tag = reader.varint().flatMap(Tag.init), self.apply(tag, &reader) else { return nil }
                seen.insert(tag)
            }
        }
        guard seen.isSuperset(of: [.logNumber, .nextFileNumber, .lastSequence]) else { return nil }
    }

    /// The name of a numbered file, such as `000012.ldb`.
    static func fileName(_ number: UInt64, _ suffix: String) -> String {
        let digits = String(number)
        return String(repeating: "0", count: max(0, 6 - digits.count)) + digits + suffix
    }

    /// The numbers of the files with this suffix among `names`.
    static func numbers(_ suffix: String, among names: [String]) -> Set<UInt64> {
        Set(names.filter { $0.hasSuffix(suffix) }.compactMap { UInt64($0.dropLast(suffix.count)) })
    }

    /// Reads one field of an edit. An edit lists its deleted files before its new ones.
    private mutating func apply(_ tag: Tag, _ reader: inout LevelDBReader) -> Bool {
        switch tag {
        case .comparator: return reader.counted() != nil
        case .nextFileNumber, .previousLogNumber: return reader.varint() != nil
        case .lastSequence:
            guard let number = reader.varint(), number < .max else { return false }
            self.lastSequence = number
        case .compactPointer: return reader.varint() != nil && reader.counted() != nil
        case .logNumber:
            guard let number = reader.varint() else { return false }
            self.logNumber = number
        case .deletedFile:
            guard reader.varint() != nil, let number = reader.varint() else { return false }
            self.tables[number] = nil
        case .newFile:
            guard reader.varint() != nil, let number = reader.varint(), let bytes = reader.size(),
                let first = reader.counted(), let last = reader.counted()
            else { return false }
            let keys = KeyRange(first: LevelDBReader.userKey(first), last: LevelDBReader.userKey(last))
            self.tables[number] = Table(bytes: bytes, keys: keys)
        }
        return true
    }
}

/// Reads the integers and strings of LevelDB's files. Each method returns nil if the bytes end too early.
struct LevelDBReader {
    private var rest: ArraySlice<UInt8>

    init(_ bytes: ArraySlice<UInt8>) { self.rest = bytes }

    var isAtEnd: Bool { self.rest.isEmpty }

    /// A key without the eight bytes of its sequence number and type.
    static func userKey(_ internalKey: some Collection<UInt8>) -> [UInt8] { Array(internalKey.dropLast(8)) }

    mutating func varint() -> UInt64? {
        var value: UInt64 = 0
        for shift in stride(from: 0, to: 64, by: 7) {
            guard let byte = self.rest.popFirst() else { return nil }
            value |= UInt64(byte & 0x7F) << UInt64(shift)
            if byte < 0x80 { return value }
        }
        return nil
    }

    /// A varint that is small enough to be the size of a file.
    mutating func size() -> Int? { self.varint().flatMap { $0 < 1 << 40 ? Int($0) : nil } }

    mutating func bytes(_ count: Int) -> ArraySlice<UInt8>? {
        guard count <= self.rest.count else { return nil }
        defer { self.rest = self.rest.dropFirst(count) }
        return self.rest.prefix(count)
    }

    mutating func counted() -> ArraySlice<UInt8>? {
        guard let count = self.size() else { return nil }
        return self.bytes(count)
    }
}
