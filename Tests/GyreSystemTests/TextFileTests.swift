import Foundation
import GyreSystem
import Testing

@Suite final class TextFileTests {
    private let path = NSTemporaryDirectory() + "gyre-text-file-\(UUID())"

    deinit { try? FileManager.default.removeItem(atPath: self.path) }

    private func read(_ bytes: [UInt8]) throws -> String {
        try Data(bytes).write(to: URL(fileURLWithPath: self.path))
        return try TextFile.read(self.path, bytesMax: 8)
    }

    @Test(
        arguments: [
            [0xC3, 0xA4, 13, 10], [0xEF, 0xBB, 0xBF, 0xC3, 0xA4, 13, 10], [0xFF, 0xFE, 0xE4, 0, 13, 0, 10, 0],
            [0xFE, 0xFF, 0, 0xE4, 0, 13, 0, 10],
        ] as [[UInt8]])
    func aByteOrderMarkSelectsTheEncoding(bytes: [UInt8]) throws {
        #expect(try self.read(bytes) == "ä\r\n")
    }

    @Test func otherFilesAreRefusedWithTheCause() {
        let latin1 = #expect(throws: TextFile.Failure.self) { try self.read([0xE4, 10]) }
        #expect(latin1?.description == "\(self.path) is not UTF-8 text; save it as UTF-8")
        let large = #expect(throws: TextFile.Failure.self) { try self.read(Array("123456789".utf8)) }
        #expect(large?.description == "\(self.path) is larger than the limit of 8 bytes")
    }

    @Test func aPipeIsReadWithoutItsByteOrderMark() throws {
        let pipe = Pipe()
        try pipe.fileHandleForWriting.write(contentsOf: Data("\u{FEFF}ä".utf8))
        try pipe.fileHandleForWriting.close()
        #expect(try TextFile.read("/dev/fd/\(pipe.fileHandleForReading.fileDescriptor)", bytesMax: 8) == "ä")
        try pipe.fileHandleForReading.close()
    }
}
