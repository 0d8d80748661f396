import Foundation

/// The mode of a test cluster's Redis databases.
enum StrictRedis {
    /// The options that put a new cluster in available mode.
    static let off = ["--strict-redis", "off"]

    /// Waits until every node reports that the guarantee is in force for database 0.
    static func waitUntilInForce(_ cluster: TestCluster) async throws {
        struct Bucket: Decodable {
            let strict: String
        }
        for address in cluster.addresses {
            var last = ""
            try await wait(Faults.patience, every: .milliseconds(200), until: "\(address) is strict; it says \(last)") {
                let shown = try await cluster.gyre(["bucket", "show", "redis", "--json", "--node", address])
                last = shown.out + shown.error
                guard shown.code == 0 else { return false }
                return try JSONDecoder().decode(Bucket.self, from: Data(shown.out.utf8)).strict == "in_force"
            }
        }
    }
}
