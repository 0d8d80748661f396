import Foundation
import GyreBase
import TestServer

extension TestServer {
    /// Creates the data directory of a stopped node whose `identity.json` has `format`. `fill` runs before it stops.
    static func makeDirectory(format: UInt16, _ fill: (TestServer) async throws -> Void = { _ in }) async throws
        -> String
    {
        let test = try await TestServer.start()
        try await fill(test)
        try await test.stop(keepingData: true)
        var identity = try Self.identity(in: test.directory)
        identity["format_version"] = Int(format)
        try JSONSerialization.data(withJSONObject: identity).write(to: Self.identityFile(in: test.directory))
        return test.directory
    }

    /// The format that `identity.json` records.
    static func format(of directory: String) throws -> Int? {
        try Self.identity(in: directory)["format_version"] as? Int
    }

    private static func identityFile(in directory: String) -> URL { URL(fileURLWithPath: directory + "/identity.json") }

    private static func identity(in directory: String) throws -> [String: Any] {
        let data = try Data(contentsOf: Self.identityFile(in: directory))
        return try JSONSerialization.jsonObject(with: data) as? [String: Any] ?? [:]
    }
}
