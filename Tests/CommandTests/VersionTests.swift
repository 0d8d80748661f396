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
        #expect(format["can_go_back_to"] as? String == "0.20.0")
        #expect(format["can_go_back_to_format"] as? Int == 23)
    }

    @Test("the version and format of the program are in the table of upgrade.md, and the version is in the changelog")
    func documented() async throws {
        let root = URL(fileURLWithPath: #filePath + "/../../..").standardized
        func page(_ path: String) throws -> String {
            try String(contentsOf: root.appendingPathComponent(path), encoding: .utf8)
        }
        let served = try await ServedNode.start()
        let status = try await served.gyre(["status", "--json"]).json
        #expect(try await served.stop() == 0)
        let node = try #require((status["nodes"] as? [[String: Any]])?.first)
        let (version, format) = (try #require(node["version"] as? String), try #require(node["format"] as? Int))
        let hasRow = try page("docs/operating/upgrade.md").contains("\n| \(version) | \(format) |")
        let hasSection = try page("CHANGELOG.md").contains("\n## \(version)\n")
        #expect(hasRow && hasSection, "\(version), format \(format)")
    }
}
