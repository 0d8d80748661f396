package import GyreMessages

/// Asks a node for its region and its links to other regions.
package struct RegionsQuestion: Question {
    package struct Answer: Codable, Sendable {
        /// The name of the node's region; empty if it has none.
        package let region: String
        package let links: [LinkFigures]
        /// Whether the node runs with `--region-links off`.
        package let hasLinksOff: Bool
        private let removalCode: UInt64?

        package init(region: String, links: [LinkFigures], removal: RemovalCause?, hasLinksOff: Bool) {
            self.region = region
            self.links = links
            self.hasLinksOff = hasLinksOff
            self.removalCode = removal?.rawValue
        }

        /// Why the region is no longer linked. An unknown cause from a later version is reported as `removed`.
        package var removal: RemovalCause? { self.removalCode.map { RemovalCause(rawValue: $0) ?? .removed } }
    }

    package static let topic: UInt8 = 22
    package var use: RequestUse { RequestUse("status", needs: .status) }

    package init() {}
}
