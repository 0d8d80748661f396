import CoreMetrics
import GyreAdmin

/// Gauges that report the state of the backups for each backup destination. Confined to its shell.
struct BackupGauges {
    private static let names = [
        "gyre_backup_last_success_timestamp_seconds", "gyre_backup_last_failure_timestamp_seconds",
        "gyre_backup_max_age_seconds", "gyre_backup_monitored_since_timestamp_seconds",
    ]

    /// The gauges of each destination, in the order of `names`.
    private var gauges: [String: [Gauge]] = [:]

    mutating func set(_ records: [BackupRecord], at now: UInt64) {
        for destination in Set(self.gauges.keys).subtracting(records.map(\.destination)) {
            for gauge in self.gauges.removeValue(forKey: destination) ?? [] { gauge.destroy() }
        }
        for record in records {
            let label = [("destination", record.location)] + (record.endpoint.map { [("endpoint", $0)] } ?? [])
            let gauges = self.gauges[record.destination] ?? Self.names.map { Gauge(label: $0, dimensions: label) }
            self.gauges[record.destination] = gauges
            let milliseconds = [
                record.succeeded, record.lastFailure(at: now), record.maxAgeMilliseconds ?? 0, record.monitoredSince,
            ]
            for (gauge, value) in zip(gauges, milliseconds) { gauge.record(Double(value) / 1_000) }
        }
    }
}
