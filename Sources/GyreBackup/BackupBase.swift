/// The base of an incremental backup: the checkpoint of an interrupted backup if there is one, and otherwise the
/// cluster's newest backup.
struct BackupBase {
    let destination: BackupDestination
    let owner: String
    let meter: any BackupMeter
    /// The KMS key that must have encrypted the files that are reused, if any.
    var kmsKey: String?

    /// Returns the base's manifest without its damaged files, or an empty manifest if there is no base. `now` is the
    /// cluster time.
    func load(partitionCount: Int, at now: UInt64) throws(BackupError) -> Manifest {
        guard try self.hasWantedKey() else { return Manifest(partitionCount: partitionCount) }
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
                guard !error.isStoreFailure else { throw error }
                self.warn(ofDamage: error)
                manifest.drop(BackupNames.path(ofDataFile: file.name))
            }
        }
        return manifest
    }

    /// Warns about a damaged earlier backup. The damage does not prevent a new backup.
    func warn(ofDamage error: BackupError) {
        self.meter.warn(
            "\(error). Its keys are being copied again. Older backups that need this file cannot be restored.")
    }

    private func hasWantedKey() throws(BackupError) -> Bool {
        guard let wanted = self.kmsKey else { return true }
        let newest = try self.destination.newest { $0.owner == self.owner }
        return newest.map { $0.receipt.kmsKey == wanted } ?? true
    }

    private func checkpoint(among present: [String: StoredFile]) throws(BackupError) -> Manifest? {
        let name = BackupNames.checkpoint(of: self.owner)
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
