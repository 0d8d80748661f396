/// The base of an incremental backup: the checkpoint of an interrupted backup if there is one, and otherwise the
/// cluster's newest backup.
struct BackupBase {
    let destination: BackupDestination
    let owner: String
    let meter: any BackupMeter
    /// The KMS key that must have encrypted the files that are reused, if any.
    var kmsKey: String?
    /// The backup that the cluster took last.
    let latest: BackupReceipt?

    /// The name of the only checkpoint that is safe to use. An older one may list files whose deletion is in flight.
    var checkpointName: String { BackupNames.checkpoint(of: self.owner, after: self.latest?.backup) }

    /// Returns the base's manifest without its damaged files, or an empty manifest if there is no base. `now` is the
    /// cluster time.
    func load(partitionCount: Int, at now: UInt64) throws(BackupError) -> Manifest {
        guard self.hasWantedKey else { return Manifest(partitionCount: partitionCount) }
        let present = try self.destination.dataFiles()
        var base = try self.checkpoint(among: present)
        if base == nil { base = try self.newestManifest(upTo: BackupNames.backup(at: now)) }
        guard var manifest = base, manifest.partitionCount == partitionCount else {
            return Manifest(partitionCount: partitionCount)
        }
        for file in manifest.distinctFiles {
            do throws(BackupError) {
                manifest.tags[file.name] = try self.destination.check(file, tag: manifest.tags[file.name], in: present)
            } catch {
                guard !error.isStoreFailure || error.isArchived else { throw error }
                self.warn(ofDamage: error)
                manifest.drop(BackupNames.path(ofDataFile: file.name))
            }
        }
        return manifest
    }

    /// Warns about a damaged earlier backup. The damage does not prevent a new backup.
    func warn(ofDamage error: BackupError) {
        let effect = error.isArchived ? "can be restored only after you have retrieved it" : "cannot be restored"
        self.meter.warn("\(error). Its keys are being copied again. Older backups that need this file \(effect).")
    }

    private var hasWantedKey: Bool {
        guard let wanted = self.kmsKey, let latest = self.latest else { return true }
        return latest.kmsKey == wanted
    }

    private func checkpoint(among present: [String: StoredFile]) throws(BackupError) -> Manifest? {
        let name = self.checkpointName
        guard present[name]?.isArchived == false else { return nil }
        let path = BackupNames.path(ofDataFile: name)
        do throws(BackupError) {
            let bytes = try self.destination.store.read(path, range: nil)
            guard let manifest = try? Manifest(decoding: bytes) else { throw self.destination.store.damage(of: path) }
            return manifest
        } catch {
            guard !error.isStoreFailure else { throw error }
            self.meter.warn("cannot resume the interrupted backup: \(error)")
            return nil
        }
    }

    private func newestManifest(upTo latest: String) throws(BackupError) -> Manifest? {
        for name in try self.destination.backups().reversed() where BackupNames.isBackup(name) && name <= latest {
            do throws(BackupError) {
                let receipt = try self.destination.receipt(of: name)
                guard receipt.hasManifest, receipt.owner == self.owner else { continue }
                return try self.destination.manifest(of: name, receipt)
            } catch {
                // Skip an unreadable backup, because an older one can serve as the base. `Rotation` reports it.
                guard !error.isStoreFailure || error.isArchived else { throw error }
            }
        }
        return nil
    }
}
