/// The name, kind, unit and description of one metric.
package struct MetricFamily: Hashable, Sendable {
    /// The kinds of the Prometheus text format that Gyre uses. Raw values are the words of its `# TYPE` lines.
    package enum Kind: String, Hashable, Sendable {
        /// A value that starts at zero with the process and only increases.
        case counter
        /// A value that can increase and decrease.
        case gauge
        /// Counts of observations in fixed buckets, with their sum.
        case histogram
    }

    /// The name in scrapes: `gyre_`, lower-case words, the unit, and `_total` for counters.
    package let name: String
    package let kind: Kind
    /// The unit of the numbers, in the plural, such as `seconds` or `requests`.
    package let unit: String
    /// The names of its labels, in the order in which the manual lists them.
    package let labels: [String]
    /// The description in the `# HELP` line of a scrape and in the manual.
    package let help: String
    /// The upper bounds of a histogram's buckets, ascending; empty for the other kinds.
    package let bounds: [Double]

    package init(
        _ name: String, _ kind: Kind, unit: String, labels: [String] = [], bounds: [Double] = [], _ help: String
    ) {
        precondition(kind == .histogram || bounds.isEmpty, "\(name) has bounds but is not a histogram")
        self.name = name
        self.kind = kind
        self.unit = unit
        self.labels = labels
        self.help = help
        self.bounds = bounds
    }
}

/// A histogram that accepts many observations at once, such as those that a node has counted in one second.
///
/// The recorders of other backends do not conform, so the caller must record their observations one by one.
package protocol BulkRecorder: AnyObject, Sendable {
    /// Adds `counts[i]` observations to bucket `i`, and `sum` to their total. The last bucket is above all bounds.
    func add(counts: [UInt64], sum: Double)
}
