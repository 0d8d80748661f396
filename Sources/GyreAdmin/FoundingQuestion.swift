import GyreMessages

/// Asks a node that is not yet in a cluster which conditions prevent it from forming a new cluster.
package struct FoundingQuestion: Question {
    /// What one node waits for.
    package struct Answer: Codable, Hashable, Sendable {
        /// The addresses of the seeds that are missing.
        package let seeds: [String]
        /// The number of nodes required to found the cluster; nil if enough nodes are present.
        package let foundersMin: Int?

        package init(seeds: [String], foundersMin: Int?) {
            self.seeds = seeds
            self.foundersMin = foundersMin
        }

        /// Whether the node waits for anything.
        package var isWaiting: Bool { !self.seeds.isEmpty || self.foundersMin != nil }
    }

    package static let topic: UInt8 = 11
    package var use: RequestUse { RequestUse("status", needs: .status) }

    package init() {}
}
