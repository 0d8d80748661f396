import Glibc

/// How much work the tests do. CI runs them short. `Tests/long/tests` sets `LONG_TESTS=1` and runs them in full.
///
/// A test that cannot be shortened has the trait `.enabled(if: TestSize.isLong)`.
package enum TestSize {
    package static let isLong = getenv("LONG_TESTS").map { String(cString: $0) } == "1"

    /// Chooses a number of rounds, a list of seeds or a size.
    package static func choose<Value>(short: Value, long: Value) -> Value { self.isLong ? long : short }
}
