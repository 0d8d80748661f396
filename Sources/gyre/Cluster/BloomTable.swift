import GyreReports

extension BloomSummary {
    /// The output of `gyre status --bloom`.
    var lines: [String] {
        var table = TextTable(
            [.init("NAME")] + ["LOOKUPS", "READS AVOIDED", "READS NEEDED", "AVOIDED"].map { .init($0, isNumber: true) })
        for (name, counts) in self.nodes {
            guard let counts else {
                table.add([name, "-", "-", "-", "-"])
                continue
            }
            let avoided = counts.lookups == 0 ? "-" : percentText(Double(counts.readsAvoided) / Double(counts.lookups))
            table.add([name, String(counts.lookups), String(counts.readsAvoided), String(counts.readsNeeded), avoided])
        }
        var lines = table.lines
        lines += [
            "",
            "Each lookup asks the Bloom filter of one SSTable whether a key may be in it.",
            "If not, the SSTable is not read. READS NEEDED includes false positives, which",
            "the metric gyre_bloom_false_positives_total counts. Counts reset on restart.",
        ]
        if self.nodes.allSatisfy({ $0.counts?.lookups ?? 0 == 0 }) {
            lines.append("There are no lookups yet. Recent writes are served from memory, not SSTables.")
        }
        return lines
    }
}
