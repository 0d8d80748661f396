import GyreBase
import GyreReports
import NIOCore

extension BackupDestination {
    /// Reserves the folder of a new backup by writing a marker into it. Returns false if another backup uses that name.
    ///
    /// Two clusters that share an S3 prefix may choose the same name. Each writes its marker before it looks for other files, so at most
    /// one of them succeeds.
    func claim(_ folder: String, for owner: String) throws(BackupError) -> Bool {
        let marker = BackupNames.marker(of: owner)
        try self.store.write(ByteBuffer(), to: "\(folder)/\(marker)")
        if try self.store.files(in: folder).keys.allSatisfy({ $0 == marker }) { return true }
        try self.store.remove("\(folder)/\(marker)")
        return false
    }

    /// Fills the claimed folder of a backup whose data files are stored. The receipt is written last, and marks the
    /// backup as complete.
    ///
    /// - Parameters:
    ///   - receipt: gets the hashes of the other files.
    ///   - manifest: lists the data files.
    ///   - buckets: the encoded bucket properties.
    ///   - users: the encoded users, if they are included.
    ///   - confirmLease: fails if another backup may have removed files meanwhile.
    func commit(
        _ receipt: inout BackupReceipt, manifest: Manifest, buckets: ByteBuffer, users: ByteBuffer?,
        confirmLease: () async throws -> Void
    ) async throws {
        let folder = receipt.backup
        func hash(writing bytes: ByteBuffer, as name: String) throws(BackupError) -> String {
            try self.store.write(bytes, to: "\(folder)/\(name)")
            return FileHash.text(of: bytes)
        }
        var manifest = manifest
        let present = try self.dataFiles()
        for file in manifest.distinctFiles {
            try self.checkSize(of: file, in: present)
            // Skip files without a `FileTag`. This backup has already read or written them, and without a tag a later
            // change could be detected only by reading them again.
            guard present[file.name]?.tag != nil else { continue }
            manifest.tags[file.name] = try self.check(file, tag: manifest.tags[file.name], in: present)
        }
        receipt.manifestHash = try hash(writing: manifest.encoded, as: BackupNames.manifest)
        receipt.bucketsHash = try hash(writing: buckets, as: BackupNames.buckets)
        if let users { receipt.usersHash = try hash(writing: users, as: BackupNames.users) }
        try self.store.write(manifest.checksums, to: "\(folder)/\(BackupNames.checksums)")
        try await confirmLease()
        let receiptPath = "\(folder)/\(BackupNames.receipt)"
        try self.store.write(ByteBuffer(string: receipt.json.line + "\n"), to: receiptPath)
        do { try await confirmLease() } catch {
            // The lease expired during a slow upload, so the next backup may have treated this one as abandoned.
            try self.store.remove(receiptPath)
            throw error
        }
        // The backup is complete even if this removal fails.
        try? self.store.remove("\(folder)/\(BackupNames.marker(of: receipt.owner))")
    }
}
