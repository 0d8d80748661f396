import Foundation
import GyreBase
import Testing

@Suite("Versions on the command line", .serialized, .showsNodeLogs)
struct VersionTests {
    @Test("a new cluster says nothing of going back, and its JSON offers no earlier version")
    func newCluster() async throws {
        let node = try await ServedNode.start()
        let status = try await node.gyre(["status"]).out
        #expect(!status.contains("back") && !status.contains("format"), "\(status)")
        let format = try #require(try await node.gyre(["status", "--json"]).json["format"] as? [String: Any])
        #expect(format["can_go_back_to"] is NSNull)
        #expect(format["can_go_back_to_format"] is NSNull)
    }

    @Test("the program and its node report the current release and its format")
    func reported() async throws {
        #expect(try await Command.run(["--version"]).out == FormatVersion.currentRelease + "\n")
        let served = try await ServedNode.start()
        let status = try await served.gyre(["status", "--json"]).json
        #expect(try await served.stop() == 0)
        let node = try #require((status["nodes"] as? [[String: Any]])?.first)
        #expect(node["version"] as? String == FormatVersion.currentRelease)
        #expect(node["format"] as? Int == Int(FormatVersion.current.rawValue))
    }

    @Test("CHANGELOG.md begins with the current and the previous release")
    func documented() throws {
        let path = URL(fileURLWithPath: #filePath + "/../../../CHANGELOG.md").standardized
        let sections = try String(contentsOf: path, encoding: .utf8).split(separator: "\n").filter {
            $0.hasPrefix("## ")
        }
        #expect(sections.prefix(2) == ["## \(FormatVersion.currentRelease)", "## \(FormatVersion.previousRelease)"])
    }
}
