/// A count with its noun, as in `1 key` and `2 keys`. Pass `plural` unless it is the singular with an "s".
package func countText(_ count: some BinaryInteger, _ singular: String, _ plural: String? = nil) -> String {
    "\(count) \(count == 1 ? singular : plural ?? singular + "s")"
}

/// A fraction from 0 to 1 as a percentage with one decimal, as in `33.3%`.
package func percentText(_ fraction: Double) -> String { "\((fraction * 1_000).rounded() / 10)%" }

/// A length of time in its two largest units: `45s`, `3m10s`, `2h5m`, `3d4h`.
package func ageText(seconds: UInt64) -> String {
    switch seconds {
    case ..<60: "\(seconds)s"
    case ..<3_600: "\(seconds / 60)m\(seconds % 60)s"
    case ..<86_400: "\(seconds / 3_600)h\(seconds / 60 % 60)m"
    default: "\(seconds / 86_400)d\(seconds / 3_600 % 24)h"
    }
}

extension Duration {
    /// The duration in seconds, rounded so that it prints with at most three decimals.
    package var roundedSeconds: Double {
        // The division must come last. Adding a fraction to whole seconds gives numbers such as 3.8609999999999998.
        (self / .milliseconds(1)).rounded() / 1_000
    }
}
