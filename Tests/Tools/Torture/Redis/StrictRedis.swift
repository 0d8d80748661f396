import Foundation

/// Makes the Redis databases of a test cluster strict.
enum StrictRedis {
    private static let flag = "--strict-redis"

    /// Adds the setting for nodes that are started later. Returns false if the binary is too old to know it.
    static func configure(_ cluster: TestCluster) async throws -> Bool {
        let help = try await cluster.gyre(["serve", "--help"])
        try demand(help.code == 0, "gyre serve --help ended with \(help.code): \(help.error)")
        guard help.out.contains(self.flag) else { return false }
        cluster.options += [self.flag, "on"]
        return true
    }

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
