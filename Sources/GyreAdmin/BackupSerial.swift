/// Identifies a backup independently of the clocks and of the path of its destination.
///
/// The nodes store a serial before it appears in a receipt, so a cluster knows all of its own backups.
package struct BackupSerial: Codable, Hashable, Sendable {
    /// A random ID that consecutive backups to one destination share.
    package let series: UInt64
    /// Increases with each backup of the cluster, to any destination.
    package let number: UInt64

    package init(series: UInt64, number: UInt64) {
        self.series = series
        self.number = number
    }
}
