internal import GyreBase

/// A score that rises when the local node appears to be slow (Lifeguard §IV-A, "local health multiplier"). Probe
/// intervals and timeouts are multiplied by the score plus one.
///
/// The score rises when a probe fails and no peer could probe indirectly, a peer that was asked to probe sends no nack,
/// this node is suspected, or a tick is late. It falls when probes are answered.
struct LocalHealth: Hashable, Sendable {
    /// The highest score. Zero disables the multiplier.
    let scoreMax: Int
    /// The current score, from 0 (healthy) to `scoreMax`.
    private(set) var score = 0

    init(scoreMax: Int) { self.scoreMax = scoreMax }

    /// Adds `points`, which may be negative, and clamps the score to its range.
    mutating func note(_ points: Int) { self.score = max(0, min(self.scoreMax, self.score + points)) }

    /// `span` multiplied by the score plus one.
    func stretched(_ span: TimeSpan) -> TimeSpan {
        TimeSpan(nanoseconds: span.nanoseconds &* Int64(self.score + 1))
    }
}

/// Computes how long a suspect has to refute a suspicion (Lifeguard §IV-B).
enum SuspicionTime {
    /// log(C + 1) / log(K + 1) in thousandths, indexed by K (confirmations wanted) and then by C (received).
    private static let shares: [[Int64]] = [[1_000], [0, 1_000], [0, 631, 1_000], [0, 500, 792, 1_000]]

    /// The timeout once all confirmations have arrived: `base` × max(1, log₁₀ n) for n members. The logarithm is
    /// estimated from the bit length of n.
    static func least(_ base: TimeSpan, members: Int) -> TimeSpan {
        let bits = Int64(Int.bitWidth - max(1, members).leadingZeroBitCount)
        // Below ten members, log₁₀ is less than one. From ten on, each bit adds 0.301.
        let thousandths = members < 10 ? 1_000 : max(1_000, bits * 301)
        return TimeSpan(nanoseconds: base.nanoseconds / 1_000 &* thousandths)
    }

    /// The suspicion timeout once `confirmations` of the `wanted` confirmations have arrived. It falls from `least` ×
    /// `factor` to `least`, in decreasing steps. If `wanted` is zero, it is `least`.
    static func after(_ confirmations: Int, of wanted: Int, least: TimeSpan, factor: Int) -> TimeSpan {
        let row = Self.shares[min(wanted, Self.shares.count - 1)]
        let share = row[min(confirmations, row.count - 1)]
        let extra = least.nanoseconds &* Int64(factor - 1)
        return TimeSpan(nanoseconds: least.nanoseconds &+ extra / 1_000 &* (1_000 - share))
    }
}
