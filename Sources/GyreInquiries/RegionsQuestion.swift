package import GyreMessages

/// A node's region, and its links to others.
package struct RegionsQuestion: Question {
    /// What one node knows.
    package struct Answer: Codable, Sendable {
        /// Empty for none.
        package let region: String
        package let links: [LinkFigures]
        /// Whether the node runs with `--region-links off`; nil before 0.13.0.
        package let hasLinksOff: Bool?
        private let removalCode: UInt64?

        /// Joins the parts.
        package init(region: String, links: [LinkFigures], removal: RemovalCause?, hasLinksOff: Bool) {
            self.region = region
            self.links = links
            self.hasLinksOff = hasLinksOff
            self.removalCode = removal?.rawValue
        }

        /// Why the region is no longer linked. A cause of a later version counts as a plain removal.
        package var removal: RemovalCause? { self.removalCode.map { RemovalCause(rawValue: $0) ?? .removed } }
    }

    package static let topic = Inquiry.Topic.regions

    /// The counter of a status report that is 1 where the node has a region.
    package static let counter = StatusReport.hasRegion

    /// The question has no parts.
    package init() {}
}
