import ArgumentParser
import GyreBackup
import GyreBase
import GyreClient
import GyreExecutor
import GyreImportExport
import GyreMessages
import GyreRedis
import GyreReports
import NIOCore

/// The flags of an export to an RDB file.
struct RDBExportOptions: ParsableArguments {
    @Option(
        help: """
            Newest RDB version that the target server can read: 9 for Redis 6, 10 for Redis 7.0, 12 for Redis 7.4, 14 \
            for Redis 8.8, or 80 for Valkey 9.
            """
    )
    var rdbVersion: Int?
    @Option(name: .customLong("database"), help: "Export only the Redis database with this number. Can be repeated.")
    var databases: [Int] = []
    @Flag(help: "Do not export function libraries.") var noFunctions = false

    func validate() throws {
        if let version = self.rdbVersion, version < RDBVersion.streams {
            throw ValidationError("--rdb-version must be at least 9")
        }
        guard self.databases.allSatisfy((0..<Database.count).contains) else {
            throw ValidationError("\(Unsupported.database)")
        }
    }
}

/// Writes the Redis databases to a temporary RDB file, which is renamed to its final name once it is complete.
struct RDBExport {
    let command: ExportCommand
    let client: GyreClient

    func run() async throws {
        let cluster = try await RedisDatabases(self.client, waitsForNodes: false)
        var omitted = OmittedBuckets()
        if self.command.rdb.databases.isEmpty {
            omitted = try await OmittedBuckets(besides: Database.buckets + [FunctionCatalog.name.bucket], in: cluster)
        }
        let (libraries, objection) = try await self.libraries(of: cluster)
        let (count, encoder) = try await self.command.writeFile { file -> (Int, RDBEncoder) in
            let (count, encoder) = try await self.encode(cluster, libraries: libraries) { try file?.write($0) }
            guard let file else { return (count, encoder) }
            // Write the header last, because the RDB version is known only now. Then compute the checksum, which covers
            // it.
            try file.write(encoder.header, at: 0)
            var (sum, offset) = (CRC64(), 0)
            while case let piece = try file.piece(at: offset), piece.readableBytes > 0 {
                sum.add(piece)
                offset += piece.readableBytes
            }
            try file.write(ByteBuffer(integer: sum.value, endianness: .little))
            return (count, encoder)
        }
        let json = JSONText.object([
            ("keys", .integer(Int64(count))), ("rdb_version", .integer(Int64(encoder.version))), omitted.jsonField,
        ])
        StandardStreams.writeLine(
            self.command.cluster.json
                ? json.line
                : "\(self.command.dryRun ? "dry run" : "exported"): \(countText(count, "key")) in RDB version "
                    + "\(encoder.version), for \(Self.readers(of: encoder.version))"
        )
        omitted.report(advice: "an RDB file holds only the Redis databases, so use a *.jsonl file with --all-buckets")
        if let objection { StandardStreams.writeError("gyre: \(objection); to accept this, add --no-functions") }
        if objection != nil || count == 0 && !omitted.names.isEmpty { throw ExitCode.quorumMissed }
    }

    private var newestVersion: Int { self.command.rdb.rdbVersion ?? RDBVersion.fieldExpiry }

    private static func readers(of version: Int) -> String {
        switch version {
        case ..<RDBVersion.streamCounters: "Redis 5 and later, and Valkey"
        case ..<RDBVersion.fieldExpiry: "Redis 7 and later, and Valkey; for Redis 6, use --rdb-version 9"
        case ..<RDBVersion.valkey: "Redis 7.4 and later; for Valkey 9, use --rdb-version 80"
        default: "Valkey 9 and later"
        }
    }

    /// Returns the function libraries to export, or the reason why they are left out.
    private func libraries(of cluster: RedisDatabases) async throws -> (texts: [ByteBuffer], objection: String?) {
        guard !self.command.rdb.noFunctions else { return ([], nil) }
        var texts: [ByteBuffer] = []
        do {
            try await cluster.read(names: [FunctionCatalog.name]) { _, response, now in
                var key = try KeyState(response, FunctionCatalog.name, at: now)
                texts = try FunctionCatalog(&key).texts()
            }
        } catch let error as GyreError where error.name == "denied" {
            return ([], "function libraries, if there are any, are not exported: \(error.message)")
        }
        guard self.newestVersion < RDBVersion.streamCounters, !texts.isEmpty else { return (texts, nil) }
        let libraries = texts.count == 1 ? "1 function library" : "\(texts.count) function libraries"
        return ([], "skipping \(libraries): RDB version \(self.newestVersion) does not support functions")
    }

    /// Fails if one of the keys has siblings, of which Redis could keep only one.
    private func rejectSiblings(among keys: [SourceKey], in cluster: RedisDatabases) async throws {
        try await cluster.read(names: try keys.map(RedisDatabases.name)) { place, response, now in
            guard let stored = StoredRows(response, key: keys[place].key, at: now.milliseconds), stored.rows.count > 1
            else { return }
            throw CommandFailure(
                .siblings,
                "the key \(keys[place].text) has siblings, which an RDB file cannot hold; resolve them, or export to "
                    + "JSON Lines")
        }
    }

    private func encode(
        _ cluster: RedisDatabases, libraries: [ByteBuffer], to write: (ByteBuffer) throws -> Void
    ) async throws -> (count: Int, RDBEncoder) {
        let options = self.command.rdb
        let newest = self.newestVersion
        let meter = WorkMeter(isQuiet: self.command.cluster.json)
        defer { meter.end() }
        var (encoder, count) = (RDBEncoder(for: newest), 0)
        try write(encoder.header)
        for code in libraries { encoder.add(library: code) }
        for database in 0..<Database.count where options.databases.isEmpty || options.databases.contains(database) {
            // Redis rejects a file that contains a key twice, or that selects a database the server does not have.
            var (seen, isSelected) = (Set<UInt128>(), false)
            try await cluster.list(database) { page in
                let keys = page.filter { seen.insert($0.digest).inserted }
                if !keys.isEmpty,
                    try await cluster.bucket(String(buffer: Database.buckets[database])).conflicts == .siblings
                {
                    try await self.rejectSiblings(among: keys, in: cluster)
                }
                try await cluster.read(keys) { place, found in
                    guard let value = found.value else { return }
                    if !isSelected { encoder.select(database) }
                    encoder.add(keys[place].key, value, expiry: found.expiry, at: found.time)
                    (isSelected, count) = (true, count + 1)
                    guard encoder.version <= newest else {
                        throw CommandFailure(
                            .usage,
                            "the hash \(keys[place].text) has fields with TTLs, which RDB version \(newest) "
                                + "does not support; use a newer --rdb-version, or remove the TTLs with HPERSIST"
                        )
                    }
                    guard !encoder.isAmbiguous || options.rdbVersion != nil else {
                        throw CommandFailure(
                            .usage,
                            "the RDB encoding of \(keys[place].text) depends on the target server; specify the "
                                + "server's version with --rdb-version"
                        )
                    }
                    guard encoder.bytes.readableBytes >= 1 << 20 else { return }
                    try write(encoder.bytes)
                    encoder.bytes.clear()
                }
                meter.show { _ in "exporting: \(countText(count, "key"))" }
                return true
            }
        }
        encoder.end()
        try write(encoder.bytes)
        return (count, encoder)
    }
}
