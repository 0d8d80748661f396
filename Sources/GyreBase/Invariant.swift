/// Checks a condition in debug builds and in the simulator, including the simulator of a release build. A release server
/// does not evaluate the condition.
///
/// Use `precondition` if the check is cheap and no input can make it fail. Use this function for every other check. It
/// replaces `assert`, which is compiled out of the release binary that runs the simulator.
@inlinable
public func invariant(
    _ condition: @autoclosure () -> Bool, _ message: @autoclosure () -> String, file: StaticString = #fileID,
    line: UInt = #line
) {
    if Invariants.areChecked, !condition() { Invariants.fail(message(), file: file, line: line) }
}

/// The process-wide switch for `invariant`. It never changes the result of a correct program.
public enum Invariants {
    #if DEBUG
        // Written only by `enable`, before other threads read it.
        @usableFromInline nonisolated(unsafe) static var areChecked = true
    #else
        // Written only by `enable`, before other threads read it.
        @usableFromInline nonisolated(unsafe) static var areChecked = false
    #endif
    // Written only by `enable`, before other threads read it.
    nonisolated(unsafe) private static var report: (@Sendable (String) -> Void)?

    /// Turns the checks on. `report` receives the description of a failed check, and the process traps if it returns.
    /// Call this before starting any thread that checks invariants.
    public static func enable(report: @escaping @Sendable (String) -> Void) {
        self.areChecked = true
        self.report = report
    }

    @usableFromInline
    static func fail(_ message: String, file: StaticString, line: UInt) -> Never {
        self.report?("\(file):\(line): \(message)")
        preconditionFailure(message, file: file, line: line)
    }
}
