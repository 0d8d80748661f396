import Glibc
import GyreStorage
import GyreSystem
import NIOCore

/// The directories `damaged-N` of a data directory, which keep whatever a repair has replaced. Only an operator deletes
/// them.
struct SetAside: Sendable {
    private static let prefix = "damaged-"

    private let directory: String

    init(in directory: String) { self.directory = directory }

    /// The numbers of the directories that exist.
    var numbers: [UInt32] {
        Files.names(inDirectory: self.directory).filter { $0.hasPrefix(Self.prefix) }
            .compactMap { UInt32($0.dropFirst(Self.prefix.count)) }.sorted()
    }

    func path(_ number: UInt32) -> String { "\(self.directory)/\(Self.prefix)\(number)" }

    /// The path of a directory, for a message.
    func realPath(_ number: UInt32) -> String { PinnedDirectory.realPaths(in: self.path(number)) }

    var nextNumber: UInt32 { (self.numbers.last ?? 0) &+ 1 }

    /// How many directories were changed within the last `seconds`.
    func count(withinSeconds seconds: Int) -> Int {
        self.numbers.count { number in
            var status = stat()
            return stat(self.path(number), &status) == 0 && status.st_mtim.tv_sec > time(nil) - seconds
        }
    }

    /// Keeps files of the store under their names. Hard links take no space until the store has replaced the files.
    func keep(_ names: [String], of store: String, in number: UInt32) throws(FileError) {
        try Files.makeDirectory(self.path(number))
        for name in names {
            let source = "\(store)/\(name)"
            let target = "\(self.path(number))/\(name)"
            guard link(source, target) != 0, errno != ENOENT, errno != EEXIST else { continue }
            // The file system has no hard links, or the store is a mount of its own.
            try self.copy(name, of: store, in: number)
        }
        try Directories.sync(self.path(number))
    }

    /// Keeps a copy of a file that is about to be changed in place.
    func copy(_ name: String, of store: String, in number: UInt32) throws(FileError) {
        try Files.makeDirectory(self.path(number))
        try AtomicFile.write(try Files.read("\(store)/\(name)") ?? [], to: "\(self.path(number))/\(name)", mode: 0o644)
    }

    /// Moves a file or directory into the directory `number`.
    func move(_ source: String, to name: String, in number: UInt32) throws(FileError) {
        try Files.makeDirectory(self.path(number))
        if rename(source, "\(self.path(number))/\(name)") != 0 {
            guard errno == EXDEV, !Files.isDirectory(source) else { throw FileError("rename", source) }
            try AtomicFile.write(try Files.read(source) ?? [], to: "\(self.path(number))/\(name)", mode: 0o644)
            guard unlink(source) == 0 else { throw FileError("delete", source) }
        }
        try Directories.sync(self.path(number))
        try Directories.sync(Directories.parent(of: source))
    }

    /// The suspects of these salvages. An operator may have deleted them.
    func suspects(of salvages: [UInt32]) -> [SuspectRecord] {
        salvages.flatMap { number -> [SuspectRecord] in
            guard let bytes = try? Files.read(self.path(number) + "/plan") else { return [] }
            return (try? SalvagePlan(decoding: ByteBuffer(bytes: bytes)))?.suspects ?? []
        }
    }
}
