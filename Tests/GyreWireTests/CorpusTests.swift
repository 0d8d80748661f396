import Foundation
import NIOCore
import Testing
import WireChecks

struct CorpusTests {
    @Test("No decoder traps on what the fuzzer has found")
    func corpus() throws {
        let folder = URL(filePath: #filePath).deletingLastPathComponent().appending(path: "../Tools/fuzz/corpus")
        let files = try FileManager.default.contentsOfDirectory(at: folder, includingPropertiesForKeys: nil)
        #expect(files.count >= 90)
        for file in files { check(ByteBuffer(bytes: try Data(contentsOf: file))) }
    }
}
