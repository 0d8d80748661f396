/// How fast a node moves data when the ring changes, as its status tells whoever plans a change. Pure value.
///
/// The defaults are those of a node on two processors, for versions that do not tell.
package struct TransferPace: Hashable, Sendable {
    /// The share of the moving partitions from which a node fetches at the rate `keysAlone`.
    package static let aloneShareLeast = 0.5
    private static let perNodeCounter = "pace_per_node"

    /// Keys a second that it fetches where it gains most of what changes hands.
    package var keysAlone: UInt64 = 57_000
    /// Keys per second when several nodes gain partitions.
    package var keysShared: UInt64 = 20_000
    /// Whether each of these nodes fetches at the rate `keysShared`. Older versions divide the rate among them.
    package var isPerNode = false
    /// Bytes a second that it fetches.
    package var bytes: UInt64 = 64 << 20
    /// Steps a second of all its handovers together. A step is a comparison with one owner, or the removal of a page.
    package var handoverSteps: UInt64 = 200
    /// Keys of such a page.
    package var pageKeys: UInt64 = 128

    private static var fields: [(name: String, path: WritableKeyPath<TransferPace, UInt64>)] {
        [
            ("pace_keys_alone", \.keysAlone), ("pace_keys_shared", \.keysShared), ("pace_bytes", \.bytes),
            ("pace_handover_steps", \.handoverSteps), ("pace_page_keys", \.pageKeys),
        ]
    }

    /// The defaults, but for what `report` says; no figure is 0.
    package init(_ report: StatusReport? = nil) {
        for (name, path) in Self.fields {
            if let counter = report?.counters.first(where: { $0.name == name }) {
                self[keyPath: path] = max(1, counter.value)
            }
        }
        self.isPerNode = report?.counters.contains { $0.name == Self.perNodeCounter && $0.value > 0 } ?? false
    }

    /// What a report says of it.
    package var counters: [StatusReport.Counter] {
        Self.fields.map { StatusReport.Counter(name: $0.name, value: self[keyPath: $0.path]) }
            + [StatusReport.Counter(name: Self.perNodeCounter, value: self.isPerNode ? 1 : 0)]
    }

    /// Keys a second for a node that gains `share` of all that changes hands, 0 to 1.
    package func keysPerSecond(share: Double) -> Double {
        guard share < Self.aloneShareLeast else { return Double(self.keysAlone) }
        return max(1, Double(self.keysShared) * (self.isPerNode ? 1 : share))
    }
}
