package import GyreMessages

/// A node's region, and its links to others.
package struct RegionsQuestion: Question {
    /// What one node knows.
    package struct Answer: Codable, Sendable {
        /// Empty for none.
        package let region: String
        package let links: [LinkFigures]

        /// Joins the two.
        package init(region: String, links: [LinkFigures]) { (self.region, self.links) = (region, links) }
    }

    package static let topic = Inquiry.Topic.regions

    /// The counter of a status report that is 1 where the node has a region.
    package static let counter = "has_region"

    /// The question has no parts.
    package init() {}
}
