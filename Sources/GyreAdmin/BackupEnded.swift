import GyreMessages

/// Tells a node that a backup is complete. The node stores the latest such notice on disk, with a timestamp in cluster
/// time.
package struct BackupEnded: Question, Hashable {
    package typealias Answer = Acknowledgment

    package static let topic: UInt8 = 6
    package var use: RequestUse { RequestUse("backup", needs: .everywhere(.read)) }

    /// The maximum length of `path` in bytes.
    package static let pathBytesMax = 4_096

    /// The location of the backup on the machine that made it.
    package let path: String
    /// The number of keys in the backup.
    package let keys: UInt64
    /// The total size of the backup's files.
    package let bytes: UInt64
    /// The duration of the backup.
    package let milliseconds: UInt64

    package init(path: String, keys: UInt64, bytes: UInt64, milliseconds: UInt64) {
        self.path = path
        self.keys = keys
        self.bytes = bytes
        self.milliseconds = milliseconds
    }
}
