import Glibc
import GyreBase
import GyreReports
import GyreSystem
import NIOCore

/// The directory that backups are kept in. Each backup has a directory of its own with a receipt, the properties of the buckets, the users, and the
/// checksums of the files that it needs; those lie in `files`, and backups share them.
package struct BackupDirectory: Sendable {
    static let receiptName = "receipt.json"
    static let checksumsName = "checksums.txt"
    static let bucketsName = "buckets"
    static let usersName = "users"

    /// Where it is.
    package let path: String
    /// Where the files with keys and records are.
    var files: String { self.path + "/files" }

    /// Names a directory, which need not exist yet.
    package init(_ path: String) {
        var path = path
        while path.count > 1, path.hasSuffix("/") { path.removeLast() }
        self.path = path
    }

    /// The directory and the name of the backup whose own folder this is; nil where it is none.
    package var enclosing: (directory: BackupDirectory, backup: String)? {
        guard access("\(self.path)/\(Self.receiptName)", F_OK) == 0 else { return nil }
        // As it was typed first: a link among the backups may lead to a folder that has no files beside it.
        let places = [self.path, self.absolutePath].compactMap {
            path -> (directory: BackupDirectory, backup: String)? in
            guard let name = path.split(separator: "/").last, name != ".", name != ".." else { return nil }
            let parent = String(path.dropLast(name.count))
            return (BackupDirectory(parent.isEmpty ? "." : parent), String(name))
        }
        return places.first { access($0.directory.files, F_OK) == 0 } ?? places.first
    }

    /// Where it is, without links.
    var absolutePath: String {
        guard let resolved = realpath(self.path, nil) else { return self.path }
        defer { free(resolved) }
        return String(cString: resolved)
    }

    /// The file of that name.
    func file(_ name: String) -> String { "\(self.files)/\(name)" }

    /// Makes the directory and keeps other backups out until the result is given up.
    func lock() throws(BackupError) -> Lock {
        for path in [self.path, self.files] {
            if mkdir(path, 0o700) == 0 {
                try Self.sync(path + "/..")
            } else if errno != EEXIST {
                throw BackupError("create the directory", path)
            }
        }
        return try Lock(self.path + "/lock")
    }

    /// Held by the process that writes.
    final class Lock {
        private let descriptor: Int32

        init(_ path: String) throws(BackupError) {
            self.descriptor = open(path, O_RDWR | O_CREAT | O_CLOEXEC, 0o600)
            guard self.descriptor >= 0 else { throw BackupError("open", path) }
            guard flock(self.descriptor, LOCK_EX | LOCK_NB) == 0 else {
                throw BackupError("another backup is being written to this directory")
            }
        }

        deinit { close(self.descriptor) }
    }

    /// The names in a directory, sorted.
    static func names(in path: String) throws(BackupError) -> [String] {
        guard let directory = opendir(path) else { throw BackupError("open", path) }
        defer { closedir(directory) }
        var names: [String] = []
        while true {
            errno = 0
            guard let entry = readdir(directory) else {
                guard errno == 0 else { throw BackupError("read", path) }
                return names.sorted()
            }
            let name = withUnsafePointer(to: &entry.pointee.d_name) { name in
                name.withMemoryRebound(to: CChar.self, capacity: 256) { String(cString: $0) }
            }
            if name != ".", name != ".." { names.append(name) }
        }
    }

    /// The newest index of each partition, of finished backups and of others.
    func newestIndexes() throws(BackupError) -> [Int: String] {
        var newest: [Int: String] = [:]
        for name in try Self.names(in: self.files) where name.hasSuffix(".keys") {
            guard let partition = BackupNames.partition(ofFile: name) else { continue }
            newest[partition] = name
        }
        return newest
    }

    // MARK: - Finished backups

    /// Whether the entry `name` is a directory with `file` in it; fails where that cannot be found out.
    func has(_ file: String, in name: String) throws(BackupError) -> Bool {
        let path = "\(self.path)/\(name)"
        if access("\(path)/\(file)", F_OK) == 0 { return true }
        // A link that leads nowhere may lead to a backup on a disk that is not mounted.
        guard errno == ENOTDIR || (errno == ENOENT && (!BackupNames.isBackup(name) || access(path, F_OK) == 0)) else {
            throw BackupError("open", path)
        }
        return false
    }

    /// The finished backups, oldest first. One that may not be read is among them, so that no older one passes for the newest.
    package func backups() throws(BackupError) -> [String] {
        try Self.names(in: self.path).filter { name in
            !name.hasPrefix(".") && (try? self.has(Self.receiptName, in: name)) ?? BackupNames.isBackup(name)
        }
    }

    /// The receipt of a backup.
    package func receipt(of backup: String) throws(BackupError) -> BackupReceipt {
        let path = "\(self.path)/\(backup)/\(Self.receiptName)"
        let reader = try FileReader(path)
        guard let receipt = BackupReceipt(try reader.read(at: 0, length: Int(reader.bytes))) else {
            throw BackupError("\(path) is not a valid backup receipt")
        }
        guard receipt.format <= BackupReceipt.formatVersion else {
            throw BackupError("\(path) was written by a newer version of Gyre")
        }
        guard receipt.format > 0, receipt.backup == BackupNames.backup(at: receipt.beganMilliseconds) else {
            throw BackupError("\(path) is damaged")
        }
        return receipt
    }

    /// The backup of that name, or the newest.
    package func chosen(_ name: String?) throws(BackupError) -> String {
        let all = try self.backups()
        guard let newest = all.last(where: { BackupNames.isBackup($0) }) ?? all.last else {
            throw BackupError("\(self.path) contains no completed backup")
        }
        guard let name else { return newest }
        guard all.contains(name) else {
            throw BackupError(
                "\(self.path) contains no backup named \(name); available backups: \(all.joined(separator: ", "))")
        }
        return name
    }

    /// The names of the files that a backup lists.
    func listedFiles(of backup: String) throws(BackupError) -> [String] {
        let reader = try FileReader("\(self.path)/\(backup)/\(Self.checksumsName)")
        let text = String(buffer: try reader.read(at: 0, length: Int(reader.bytes)))
        return text.split(separator: "\n").map { String($0.split(separator: "/").last ?? "") }
    }

    /// Writes the directory of a finished backup; its receipt comes last and makes it one.
    func finish(_ receipt: inout BackupReceipt, buckets: ByteBuffer, users: ByteBuffer?, files: [String])
        throws(BackupError)
    {
        for name in files where access(self.file(name), R_OK) != 0 { throw BackupError("open", self.file(name)) }
        let path = "\(self.path)/\(receipt.backup)"
        guard mkdir(path, 0o700) == 0 else { throw BackupError("create the directory", path) }
        func hash(writing bytes: ByteBuffer, as name: String) throws(BackupError) -> String {
            try Self.write(Array(bytes.readableBytesView), to: "\(path)/\(name)")
            let hash = FileHash()
            bytes.withUnsafeReadableBytes { hash.add($0) }
            return hash.text
        }
        receipt.bucketsHash = try hash(writing: buckets, as: Self.bucketsName)
        if let users { receipt.usersHash = try hash(writing: users, as: Self.usersName) }
        // As xxh128sum writes them.
        let sums = files.map { name in
            "\(name.split(separator: "-").last?.prefix(32) ?? "")  ../files/\(name)\n"
        }
        try Self.write(Array(sums.joined().utf8), to: "\(path)/\(Self.checksumsName)")
        try Self.sync(self.files)
        try Self.write(Array((receipt.json.line + "\n").utf8), to: "\(path)/\(Self.receiptName)")
        try Self.sync(self.path)
    }

    private static func write(_ bytes: [UInt8], to path: String) throws(BackupError) {
        do {
            try AtomicFile.write(
                bytes, to: path, mode: 0o600, temporaryName: .suffix(".part"), directorySync: .ifSupported)
        } catch { throw BackupError(error) }
    }

    /// Makes the entries of the directory `path` durable.
    static func sync(_ path: String) throws(BackupError) {
        do { try Directories.syncIfSupported(path) } catch { throw BackupError(error) }
    }
}
