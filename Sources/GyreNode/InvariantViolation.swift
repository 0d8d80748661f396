/// A violated invariant of a node's state. It always indicates a bug in the node.
public struct InvariantViolation: Error, Equatable, CustomStringConvertible {
    /// The checks run after every simulated step, so they examine individual keys only while there are at most this
    /// many.
    static let scanMax = 64

    /// What is wrong.
    public let description: String
}

/// Throws unless `condition` holds.
@inline(__always)
func require(_ condition: Bool, _ violation: StaticString) throws(InvariantViolation) {
    if !condition { throw InvariantViolation(description: "\(violation)") }
}

/// Throws unless a running total equals the result of counting again.
@inline(__always)
func requireTotal(_ name: StaticString, _ total: Int, recounted: Int) throws(InvariantViolation) {
    guard total != recounted else { return }
    throw InvariantViolation(description: "the total of \(name) is \(total), but a recount gives \(recounted)")
}
