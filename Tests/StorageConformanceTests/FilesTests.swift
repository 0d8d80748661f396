import Foundation
import GyreSystem
import Testing

@testable import GyreLevelDB

struct FilesTests {
    private let home = FileManager.default.temporaryDirectory.appending(path: "gyre-files-\(UUID())").path

    /// As when nodes are started together under one missing parent. The dot is there as soon as its parent is, with no race to win.
    @Test func aDirectoryThatAppearsMeanwhileWillDo() throws {
        defer { try? FileManager.default.removeItem(atPath: self.home) }
        try Files.makeDirectory("\(self.home)/./n1")
        #expect(Files.isDirectory("\(self.home)/n1"))
    }

    @Test func aFileIsNotTakenForADirectory() throws {
        defer { try? FileManager.default.removeItem(atPath: self.home) }
        try Data().write(to: URL(filePath: self.home))
        #expect(throws: FileError.self) { try Files.makeDirectory(self.home) }
    }
}
