import Foundation
import Testing

@Suite("Versions on the command line", .serialized, .showsNodeLogs)
struct VersionTests {
    @Test("a new cluster says nothing of going back, and its JSON offers only versions of the same disk format")
    func newCluster() async throws {
        let node = try await ServedNode.start()
        let status = try await node.gyre(["status"]).out
        #expect(!status.contains("back") && !status.contains("format"), "\(status)")
        let format = try #require(try await node.gyre(["status", "--json"]).json["format"] as? [String: Any])
        #expect(format["can_go_back_to"] as? String == "0.25.0")
        #expect(format["can_go_back_to_format"] as? Int == 28)
    }

    @Test("the table of upgrade.md gives the right format for the version of the program")
    func documented() async throws {
        let served = try await ServedNode.start()
        let status = try await served.gyre(["status", "--json"]).json
        #expect(try await served.stop() == 0)
        let node = try #require((status["nodes"] as? [[String: Any]])?.first)
        let (version, format) = (try #require(node["version"] as? String), try #require(node["format"] as? Int))
        let path = URL(fileURLWithPath: #filePath + "/../../../docs/operating/upgrade.md").standardized
        let lines = try String(contentsOf: path, encoding: .utf8).split(separator: "\n")
        let row = try #require(lines.first { $0.contains(" | \(format) | ") })
        let firstRelease = String(row.split(separator: " ")[1])
        #expect(firstRelease.compare(version, options: .numeric) != .orderedDescending)
    }
}
