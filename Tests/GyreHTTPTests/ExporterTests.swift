import CoreMetrics
import Foundation
import Testing

@testable import GyreMetrics

@Suite("The Prometheus exporter")
struct ExporterTests {
    @Test("writes counters, gauges and histograms with help and type, sorted")
    func text() {
        let exporter = PrometheusExporter(families: [
            MetricFamily("b_total", .counter, unit: "things", "What \"b\" counts\nand more."),
            MetricFamily("h_seconds", .histogram, unit: "seconds", bounds: [0.5, 2], "How long."),
        ])
        exporter.makeCounter(label: "b_total", dimensions: [("kind", "a\"b\\c\nd")]).increment(by: 3)
        exporter.makeRecorder(label: "a gauge", dimensions: [], aggregate: false).record(1.5)
        let histogram = exporter.makeRecorder(label: "h_seconds", dimensions: [("op", "x")], aggregate: true)
        for value in [0.5, 0.6, 2.0, 9.0] { histogram.record(value) }
        (histogram as? any BulkRecorder)?.add(counts: [1, 0, 2], sum: 20)
        #expect(
            exporter.text == """
                # TYPE a_gauge gauge
                a_gauge 1.5
                # HELP b_total What "b" counts\\nand more.
                # TYPE b_total counter
                b_total{kind="a\\"b\\\\c\\nd"} 3
                # HELP h_seconds How long.
                # TYPE h_seconds histogram
                h_seconds_bucket{op="x",le="0.5"} 2
                h_seconds_bucket{op="x",le="2"} 4
                h_seconds_bucket{op="x",le="+Inf"} 7
                h_seconds_sum{op="x"} 32.1
                h_seconds_count{op="x"} 7
                # TYPE gyre_metrics_series_refused_total counter
                gyre_metrics_series_refused_total 0

                """)
    }

    @Test("keeps labels apart that differ only in their Unicode normalization")
    func normalization() {
        let exporter = PrometheusExporter(families: [])
        exporter.makeCounter(label: "keys", dimensions: [("bucket", "caf\u{E9}")]).increment(by: 1)
        exporter.makeCounter(label: "keys", dimensions: [("bucket", "cafe\u{301}")]).increment(by: 2)
        let expected = "# TYPE keys counter\nkeys{bucket=\"cafe\u{301}\"} 2\nkeys{bucket=\"caf\u{E9}\"} 1\n"
        #expect(exporter.text.utf8.starts(with: expected.utf8))
    }

    @Test("keeps a bounded number of series, counts what it refuses, and gives equal names one series")
    func bounded() {
        let exporter = PrometheusExporter(families: [], seriesMax: 10)
        for index in 0..<100 { exporter.makeCounter(label: "c", dimensions: [("i", "\(index)")]).increment(by: 1) }
        #expect(exporter.text.contains("gyre_metrics_series_refused_total 90\n"))
        exporter.makeCounter(label: "c", dimensions: [("i", "0")]).increment(by: 5)
        #expect(exporter.text.contains("c{i=\"0\"} 6\n"))
        let gone = exporter.makeCounter(label: "c", dimensions: [("i", "1")])
        exporter.destroyCounter(gone)
        #expect(!exporter.text.contains("c{i=\"1\"}"))
        // A name keeps the kind it was made with.
        exporter.makeMeter(label: "c", dimensions: [("i", "0")]).set(9.0)
        #expect(exporter.text.contains("c{i=\"0\"} 6\n"))
    }

    /// With `UPDATE_METRICS_PAGE=1`, this test rewrites the tables instead of comparing them.
    @Test("has the same metrics and descriptions as the tables in docs/reference/metrics.md")
    func table() throws {
        let root = URL(fileURLWithPath: #filePath).deletingLastPathComponent().deletingLastPathComponent()
            .deletingLastPathComponent()
        let file = root.appendingPathComponent("docs/reference/metrics.md")
        var page = try String(contentsOf: file, encoding: .utf8)
        let begin = try #require(page.firstRange(of: "<!-- BEGIN GENERATED METRICS -->\n"))
        let end = try #require(page[begin.upperBound...].firstRange(of: "<!-- END GENERATED METRICS -->"))
        let generated = begin.upperBound..<end.lowerBound
        let tables = Self.tables()
        if ProcessInfo.processInfo.environment["UPDATE_METRICS_PAGE"] == "1" {
            page.replaceSubrange(generated, with: tables)
            try page.write(to: file, atomically: true, encoding: .utf8)
            return
        }
        let differences = tables.components(separatedBy: "\n")
            .difference(from: page[generated].components(separatedBy: "\n"))
        #expect(differences.isEmpty, "update the page with: UPDATE_METRICS_PAGE=1 swift test --filter ExporterTests")
    }

    /// The catalog as Markdown, with a heading and a table for each topic.
    private static func tables() -> String {
        var text = "\n"
        for topic in MetricCatalogue.topics {
            text += "### \(topic.title)\n\n| Name | Type | Unit | Description |\n|---|---|---|---|\n"
            for family in topic.families {
                let labels = family.labels.isEmpty ? "" : "{\(family.labels.joined(separator: ","))}"
                text += "| `\(family.name)\(labels)` | \(family.kind.rawValue) | \(family.unit) | \(family.help) |\n"
            }
            text += "\n"
        }
        return text
    }

    @Test("shows nothing for a served node that the catalogue does not explain, and everything that it promises")
    func served() async throws {
        let exporter = SharedExporter.exporter
        try await ListenerFixture.with { listener in
            _ = try await listener.ask("PUT", "/buckets/b/keys/k", body: "v".utf8)
            _ = try await listener.ask("GET", "/buckets/b/keys/k")
            var text = ""
            for _ in 0..<600 where !text.contains("gyre_request_duration_seconds_count") {
                try await Task.sleep(for: .milliseconds(50))
                text = try await listener.ask("GET", "/metrics").text
            }
            let shown = Set(exporter.familyNames)
            let known = Set(MetricCatalogue.families.map(\.name))
            #expect(shown.subtracting(known).isEmpty, "not explained: \(shown.subtracting(known).sorted())")
            // What has a series only once there is a hint, another region, or a backup.
            let later: Set = [
                "gyre_hints_pending", "gyre_hint_bytes", "gyre_replication_lag_seconds", "gyre_region_connected",
                "gyre_region_lag_seconds", "gyre_region_sent_bytes_total", "gyre_region_waiting_bytes",
                "gyre_region_incoming_lag_seconds", "gyre_region_filling", "gyre_backup_max_age_seconds",
                "gyre_backup_last_success_timestamp_seconds", "gyre_backup_last_failure_timestamp_seconds",
                "gyre_backup_monitored_since_timestamp_seconds",
            ]
            #expect(known.subtracting(shown).isSubset(of: later), "missing: \(known.subtracting(shown).sorted())")
        }
    }
}

/// The exporter of this process, bootstrapped once.
enum SharedExporter {
    static let exporter: PrometheusExporter = {
        let exporter = PrometheusExporter()
        MetricsSystem.bootstrap(exporter)
        return exporter
    }()
}
