import Foundation
import GyreSystem
import Testing

@Suite final class AtomicFileTests {
    private let directory = NSTemporaryDirectory() + "gyre-atomic-file-\(UUID())"
    private var path: String { self.directory + "/file" }

    init() throws {
        try FileManager.default.createDirectory(atPath: self.directory, withIntermediateDirectories: false)
    }

    deinit { try? FileManager.default.removeItem(atPath: self.directory) }

    private func names() throws -> [String] {
        try FileManager.default.contentsOfDirectory(atPath: self.directory).sorted()
    }

    private func text(_ name: String = "file") throws -> String {
        try String(contentsOfFile: "\(self.directory)/\(name)", encoding: .utf8)
    }

    private func permissions(_ name: String) throws -> Int? {
        try FileManager.default.attributesOfItem(atPath: "\(self.directory)/\(name)")[.posixPermissions] as? Int
    }

    private func put(_ text: String, as name: String = "file") throws {
        try Data(text.utf8).write(to: URL(filePath: "\(self.directory)/\(name)"))
    }

    /// Redirects the file's descriptor to /dev/full, where write fails with ENOSPC and fsync with EINVAL.
    private func breakDisk(of file: AtomicFile) throws {
        let full = open("/dev/full", O_WRONLY | O_CLOEXEC)
        try #require(full >= 0 && dup2(full, file.descriptor) >= 0)
        close(full)
    }

    @Test(arguments: [0, 1, 400_000])
    func writeReplacesTheFile(length: Int) throws {
        let text = String(repeating: "x", count: length)
        try self.put("old contents")
        try AtomicFile.write(Array(text.utf8), to: self.path, mode: 0o600)
        #expect(try self.text() == text)
        #expect(try self.names() == ["file"])
    }

    @Test func theOldFileIsVisibleUntilTheCommit() throws {
        try self.put("old")
        let file = try AtomicFile(self.path, mode: 0o600)
        try file.append("ne".utf8)
        try file.append("w".utf8.lazy.map { $0 })
        #expect(try self.text() == "old")
        try file.commit()
        #expect(try self.text() == "new")
    }

    @Test func permissionsApplyFromCreation() throws {
        try self.put("left by a crash", as: "file.new")
        chmod(self.path + ".new", 0o666)
        let file = try AtomicFile(self.path, mode: 0o600)
        #expect(try self.permissions("file.new") == 0o600)
        #expect(try self.text("file.new") == "")
        try file.commit()
        #expect(try self.permissions("file") == 0o600)
    }

    @Test func aSymbolicLinkAtTheTemporaryNameIsNotFollowed() throws {
        try self.put("unrelated", as: "other")
        try #require(symlink("other", self.path + ".new") == 0)
        try AtomicFile.write(Array("new".utf8), to: self.path, mode: 0o600)
        #expect(try self.text("other") == "unrelated")
        #expect(try self.text() == "new")
    }

    @Test func aFileThatIsReleasedWithoutACommitIsRemoved() throws {
        try AtomicFile(self.path, mode: 0o600, temporaryName: .random).append("half".utf8)
        #expect(try self.names() == [])
    }

    @Test func aFullDiskKeepsTheOldFileAndPreventsTheCommit() throws {
        try self.put("old")
        let file = try AtomicFile(self.path, mode: 0o600)
        try self.breakDisk(of: file)
        let error = #expect(throws: FileError.self) { try file.append("new".utf8) }
        #expect(error?.description == "cannot write \(self.path): No space left on device")
        #expect(try self.names() == ["file"])
        #expect(throws: FileError.self) { try file.commit() }
        #expect(try self.text() == "old")
    }

    @Test func aFailedSyncKeepsTheOldFile() throws {
        try self.put("old")
        let file = try AtomicFile(self.path, mode: 0o600)
        try file.append("new".utf8)
        try self.breakDisk(of: file)
        let error = #expect(throws: FileError.self) { try file.commit() }
        #expect(error?.action == "sync")
        #expect(try self.names() == ["file"])
        #expect(try self.text() == "old")
    }

    @Test func aFailedRenameLeavesNoTemporaryFile() throws {
        try #require(mkdir(self.path, 0o700) == 0)
        let error = #expect(throws: FileError.self) { try AtomicFile.write([1], to: self.path, mode: 0o600) }
        #expect(error?.description == "cannot create \(self.path): Is a directory")
        #expect(try self.names() == ["file"])
    }

    @Test func errorsNameTheFileThatTheUserCanFix() throws {
        let missing = #expect(throws: FileError.self) { try AtomicFile(self.path + "/below", mode: 0o600) }
        #expect(missing?.description == "cannot create \(self.path)/below: No such file or directory")
        try #require(mkdir(self.path + ".new", 0o700) == 0)
        let blocked = #expect(throws: FileError.self) { try AtomicFile(self.path, mode: 0o600) }
        #expect(blocked?.description == "cannot create \(self.path).new: File exists")
    }

    @Test func withoutOverwriteTheFirstCommitWins() throws {
        let first = try AtomicFile(self.path, mode: 0o600, temporaryName: .random)
        let second = try AtomicFile(self.path, mode: 0o600, temporaryName: .random)
        try first.append("first".utf8)
        try second.append("second".utf8)
        try first.commit(overwrite: false)
        let error = #expect(throws: FileError.self) { try second.commit(overwrite: false) }
        #expect(error?.code == EEXIST)
        #expect(try self.text() == "first")
        #expect(try self.names() == ["file"])
    }

    @Test func aSupersededWriterLeavesItsSuccessorAlone() throws {
        let abandoned = try AtomicFile(self.path, mode: 0o600)
        let retry = try AtomicFile(self.path, mode: 0o600)
        try retry.append("half".utf8)
        #expect(throws: FileError.self) { try abandoned.commit() }
        #expect(try self.names() == ["file.new"])
        try retry.append(" and the rest".utf8)
        try retry.commit()
        #expect(try self.text() == "half and the rest")
    }

    @Test func theFinalNameCanBeChosenAtTheCommit() throws {
        let file = try AtomicFile(self.path, mode: 0o600, temporaryName: .suffix(".part"))
        #expect(try self.names() == ["file.part"])
        try file.commit(as: self.path + "-1234", directorySync: .deferred)
        #expect(try self.names() == ["file-1234"])
        #expect(throws: FileError.self) { try file.append([1]) }
    }

    /// procfs has no fsync for directories.
    @Test func onlyTheLenientSyncAcceptsAFileSystemWithoutDirectorySync() throws {
        let error = #expect(throws: FileError.self) { try Directories.sync("/proc/self") }
        #expect(error?.code == EINVAL)
        try Directories.syncIfSupported("/proc/self")
        let missing = #expect(throws: FileError.self) { try Directories.syncIfSupported(self.path) }
        #expect(missing?.code == ENOENT)
    }

    @Test(arguments: [("a", "."), ("/a", "/"), ("a/b", "a"), ("/a/b/c", "/a/b"), ("a/\u{301}b", "a")])
    func parentDirectory(path: String, parent: String) {
        #expect(Directories.parent(of: path) == parent)
    }
}
