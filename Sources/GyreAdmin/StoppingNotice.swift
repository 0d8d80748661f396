import GyreMessages

/// Tells a node that it is about to be stopped. Its status report says so for `seconds` after each notice.
package struct StoppingNotice: Question {
    package typealias Answer = Acknowledgment

    package static let topic: UInt8 = 33
    package var use: RequestUse { RequestUse("can-stop --wait") }

    /// How long a notice lasts, so that it ends soon after the command that renews it.
    package static let seconds: Int64 = 10

    package init() {}
}
