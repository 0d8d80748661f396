package import CoreMetrics
import Synchronization

/// A swift-metrics backend that keeps its values in memory and exports them in the Prometheus text format, version
/// 0.0.4.
///
/// At most `seriesMax` series exist. Further series discard their values, and are counted in
/// `gyre_metrics_series_refused_total`.
///
/// Sendable: a lock protects the table of series. Updating a series does not take that lock.
package final class PrometheusExporter: MetricsFactory, Sendable {
    /// The maximum number of series. A histogram with all its buckets counts as one.
    package static let seriesMax = 4_096

    private let families: [String: MetricFamily]
    private let seriesMax: Int
    private let table = Mutex(Table())

    private struct Key: Hashable, Comparable {
        let name: String
        /// The labels as UTF-8 bytes, because `String` treats different Unicode normalizations of a text as equal.
        let labels: [UInt8]

        static func < (a: Self, b: Self) -> Bool {
            a.name == b.name ? a.labels.lexicographicallyPrecedes(b.labels) : a.name < b.name
        }
    }

    private struct Table {
        var series: [Key: any MetricSeries] = [:]
        var refused: UInt64 = 0
    }

    /// Creates an exporter with the descriptions in `families`. Other metrics are exported without a `HELP` line.
    package init(families: [MetricFamily] = MetricCatalogue.families, seriesMax: Int = PrometheusExporter.seriesMax) {
        self.families = Dictionary(families.map { ($0.name, $0) }) { first, _ in first }
        self.seriesMax = seriesMax
    }

    // MARK: - MetricsFactory

    package func makeCounter(label: String, dimensions: [(String, String)]) -> any CounterHandler {
        self.series(label, dimensions) { CounterSeries() } ?? NOOPMetricsHandler.instance
    }

    package func makeFloatingPointCounter(
        label: String, dimensions: [(String, String)]
    ) -> any FloatingPointCounterHandler {
        self.series(label, dimensions) { FractionSeries() } ?? NOOPMetricsHandler.instance
    }

    package func makeMeter(label: String, dimensions: [(String, String)]) -> any MeterHandler {
        self.series(label, dimensions) { GaugeSeries() } ?? NOOPMetricsHandler.instance
    }

    /// Creates a histogram if `aggregate` is true. Otherwise it creates a gauge, which is how `Gauge` requests one.
    package func makeRecorder(
        label: String, dimensions: [(String, String)], aggregate: Bool
    ) -> any RecorderHandler {
        guard aggregate else {
            return self.series(label, dimensions) { GaugeSeries() } ?? NOOPMetricsHandler.instance
        }
        return self.series(label, dimensions) { HistogramSeries(bounds: self.bounds(of: label)) }
            ?? NOOPMetricsHandler.instance
    }

    /// A histogram in seconds.
    package func makeTimer(label: String, dimensions: [(String, String)]) -> any TimerHandler {
        self.series(label, dimensions) { HistogramSeries(bounds: self.bounds(of: label)) }
            ?? NOOPMetricsHandler.instance
    }

    /// Removes the series from the table. The handler remains usable, but its values are no longer exported.
    package func destroyCounter(_ handler: any CounterHandler) { self.remove(handler) }
    package func destroyFloatingPointCounter(_ handler: any FloatingPointCounterHandler) { self.remove(handler) }
    package func destroyMeter(_ handler: any MeterHandler) { self.remove(handler) }
    package func destroyRecorder(_ handler: any RecorderHandler) { self.remove(handler) }
    package func destroyTimer(_ handler: any TimerHandler) { self.remove(handler) }

    // MARK: - Text

    /// All series, sorted by name and labels, each family under its `HELP` and `TYPE` lines.
    package var text: String {
        let (series, refused) = self.table.withLock { ($0.series, $0.refused) }
        var out = ""
        var previous: String?
        for (key, one) in series.sorted(by: { $0.key < $1.key }) {
            if key.name != previous { self.writeHead(key.name, one.kind, into: &out) }
            previous = key.name
            one.write(key.name, labels: String(decoding: key.labels, as: UTF8.self), into: &out)
        }
        let name = MetricCatalogue.seriesRefused.name
        self.writeHead(name, .counter, into: &out)
        out += "\(name) \(refused)\n"
        return out
    }

    private func writeHead(_ name: String, _ kind: MetricFamily.Kind, into out: inout String) {
        if let family = self.families[name] {
            out += "# HELP \(name) \(PrometheusText.help(family.help))\n"
        }
        out += "# TYPE \(name) \(kind.rawValue)\n"
    }

    /// The names of all families that have a series now, sorted.
    package var familyNames: [String] {
        let names = self.table.withLock { Set($0.series.keys.map(\.name)) }
        return names.union([MetricCatalogue.seriesRefused.name]).sorted()
    }

    // MARK: - Table

    private func bounds(of label: String) -> [Double] {
        let known = self.families[PrometheusText.name(label)]?.bounds ?? []
        return known.isEmpty ? MetricCatalogue.defaultBounds : known
    }

    /// Finds or creates the series with this name and these labels. Returns nil if the table is full, or if the
    /// existing series is of another kind.
    private func series<Series: MetricSeries>(
        _ label: String, _ dimensions: [(String, String)], _ make: () -> Series
    ) -> Series? {
        let key = Key(name: PrometheusText.name(label), labels: Array(PrometheusText.labels(dimensions).utf8))
        return self.table.withLock { table in
            if let known = table.series[key] {
                if let series = known as? Series { return series }
            } else if table.series.count < self.seriesMax {
                let made = make()
                table.series[key] = made
                return made
            }
            table.refused &+= 1
            return nil
        }
    }

    private func remove(_ handler: AnyObject) {
        self.table.withLock { table in
            guard let entry = table.series.first(where: { $0.value === handler }) else { return }
            table.series[entry.key] = nil
        }
    }
}
