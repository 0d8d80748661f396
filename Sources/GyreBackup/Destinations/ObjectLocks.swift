import GyreBase
import GyreS3
import NIOCore

/// Keeps all files of a backup locked for as long as its receipt, in a bucket that locks each new object for a fixed
/// time. A reused file would otherwise keep the date of the backup that uploaded it.
struct ObjectLocks {
    enum Support {
        /// New files are not locked, or this cannot be determined.
        case unlocked
        case extendable
        /// New files are locked, but the credentials may not extend a lock.
        case fixed
    }

    let store: any BackupStore
    let meter: any BackupMeter

    /// Examines `file`, which is empty and has just been written. Warns if a permission is missing.
    func support(probing file: String) throws(BackupError) -> Support {
        let lock: S3Retention?
        do { lock = try self.store.objectLock(of: file) } catch {
            guard error.storeFault == .denied || error.storeFault == .other else { throw error }
            self.meter.warn(
                "cannot tell whether \(self.store.path) uses object lock. If it does, reused files are unlocked "
                    + "earlier than the new backup. Allow s3:GetObjectRetention to enable this check.")
            return .unlocked
        }
        guard let lock else { return .unlocked }
        do { try self.store.setObjectLock(Self.roundedUp(lock), of: file) } catch {
            guard error.storeFault == .denied else { throw error }
            self.meter.warn(
                "copying all keys, because the object locks of earlier files cannot be extended; allow "
                    + "s3:PutObjectRetention for incremental backups")
            return .fixed
        }
        // A store that ignores the request's query replaces the file, and would do the same to data files.
        guard try self.store.read(file, range: nil).readableBytes == 0 else {
            self.meter.warn("copying all keys, because this store cannot extend object locks")
            return .fixed
        }
        return .extendable
    }

    /// Extends the locks of the files of a complete backup to the lock of its receipt.
    func extend(to backup: String, manifest: Manifest) throws(BackupError) {
        guard let wanted = try self.store.objectLock(of: "\(backup)/\(BackupNames.receipt)") else { return }
        let parts = try self.store.files(in: backup).keys.filter { $0 != BackupNames.receipt }.sorted()
        let dataFiles = manifest.distinctFiles.map { BackupNames.path(ofDataFile: $0.name) }
        for file in parts.map({ "\(backup)/\($0)" }) + dataFiles {
            let present = try self.store.objectLock(of: file)
            // A lock can be neither shortened nor weakened.
            let until = max(present?.until ?? wanted.until, wanted.until)
            let mode = present?.mode == "COMPLIANCE" ? "COMPLIANCE" : wanted.mode
            let lock = S3Retention(mode: mode, until: until)
            if lock != present { try self.store.setObjectLock(Self.roundedUp(lock), of: file) }
        }
    }

    /// Stores keep dates with different precisions, and refuse a date that is even slightly earlier than theirs.
    private static func roundedUp(_ lock: S3Retention) -> S3Retention {
        S3Retention(mode: lock.mode, until: WallTime(milliseconds: (lock.until.milliseconds / 1_000 + 1) * 1_000))
    }
}
