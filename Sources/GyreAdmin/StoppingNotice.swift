package import GyreMessages

/// Tells a node that it is about to be stopped. Its status report says so for `seconds` after each notice.
package struct StoppingNotice: Question {
    /// The empty acknowledgment.
    package struct Answer: Codable, Sendable {
        package init() {}
    }

    package static let topic = Inquiry.Topic.stopping
    /// How long a notice lasts, so that it ends soon after the command that renews it.
    package static let seconds: Int64 = 10

    package init() {}
}
