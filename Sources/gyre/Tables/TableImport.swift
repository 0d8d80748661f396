import ArgumentParser
import GyreBase
import GyreCausality
import GyreClient
import GyreMessages
import GyreRedis
import GyreReports
import GyreTables
import NIOCore

/// Loads JSON Lines or CSV into a bucket. The file is read twice: nothing is written unless all of it is right.
struct TableImport {
    /// Where siblings are kept, a put has a TTL and no moment. So expiries count as equal within so many milliseconds.
    private static let expiryMargin: UInt64 = 5_000

    private let command: ImportCommand
    private let cluster: RedisDatabases
    private let bucket: Bucket

    static func run(_ command: ImportCommand, _ style: TableStyle, _ client: GyreClient) async throws {
        let (file, meter) = (try RDBFile.open(command.source), WorkMeter(isQuiet: command.cluster.json))
        defer { meter.end() }
        let work = Self(
            command: command, cluster: try await RedisDatabases(client),
            bucket: try await client.bucket(command.table.bucket))
        try await work.cluster.checkNodes()
        var (planned, tally) = (0, ImportTally())
        tally.hasDatabases = false
        let notes = try await work.read(file, style, ifWrong: "nothing was written") { keys in
            planned += keys.count
            meter.show { _ in "checking: \(planned) keys" }
        }
        for note in notes { meter.warn(note) }
        do {
            _ = try await work.read(file, style, ifWrong: "the file has changed during the import") { keys in
                for (rows, outcome) in zip(keys, try await work.settle(keys)) {
                    tally.add(SourceKey(0, rows[0].key), outcome)
                }
                meter.show { _ in "copying: \(tally.total) of \(planned) keys" }
            }
        } catch {
            meter.warn("stopped after \(tally.total) of \(planned) keys; the same command goes on with the rest")
            throw error
        }
        meter.end()
        let json = JSONText.object([
            ("bucket", .text(work.bucket.name)), (command.dryRun ? "dry_run" : "copied", tally.json),
        ])
        let title = "\(command.dryRun ? "dry run for" : "copied to") the bucket \(work.bucket.name): \(tally.summary)"
        for line in command.cluster.json ? [json.line] : [title] + tally.lines() { StandardStreams.writeLine(line) }
        guard tally[.conflict] > 0 else { return }
        StandardStreams.writeError("gyre: --overwrite replaces the keys that have another value in Gyre")
        throw ExitCode.different
    }

    /// Hands over the rows of all keys in batches, and returns the reader's notes.
    private func read(
        _ file: RDBFile, _ style: TableStyle, ifWrong: String, _ body: ([[TableRow]]) async throws -> Void
    )
        async throws -> [String]
    {
        var (batch, bytes) = ([[TableRow]](), 0)
        do {
            var reader = try TableReader(style, more: try file.contents())
            while let rows = try reader.next() {
                guard rows.count == 1 || self.bucket.conflicts == .siblings else {
                    throw TableError(
                        "the key has siblings, which a bucket with conflicts=lww does not show", line: reader.line)
                }
                batch.append(rows)
                bytes += rows.reduce(0) { $0 + $1.value.bytes }
                guard batch.count >= BatchLimit.keys || bytes >= BatchLimit.bytes else { continue }
                try await body(batch)
                (batch, bytes) = ([], 0)
            }
            try await body(batch)
            return reader.notes
        } catch let error as TableError { throw InputError("\(self.command.source), \(error) (\(ifWrong))") }
    }

    private func settle(_ keys: [[TableRow]]) async throws -> [ImportTally.Outcome] {
        let names = try keys.map { try objectName(self.bucket.name, KeyText($0[0].key)) }
        var (outcomes, rounds) = ([ImportTally.Outcome](), [[(ObjectName, TableRow, VersionVector)]]())
        try await self.cluster.rows(of: names) { place, held, context, now in
            let wanted = keys[place].filter { $0.lives(at: now) }
            guard !wanted.isEmpty else { return outcomes.append(.expired) }
            var others = held
            let missing = wanted.filter { row in
                others.firstIndex { self.isEqual(row, $0, at: now) }.map { others.remove(at: $0) } == nil
            }
            // A put that was sent again may be stored twice.
            others.removeAll { other in wanted.contains { self.isEqual($0, other, at: now) } }
            guard !missing.isEmpty || !others.isEmpty else { return outcomes.append(.equal) }
            guard others.isEmpty || self.command.overwrite else { return outcomes.append(.conflict) }
            outcomes.append(.written)
            // An import that was stopped may have left some siblings. Those of one key are written in turn, so that the latest stays the latest.
            let isPartial = others.isEmpty && !held.isEmpty
            for (round, row) in (isPartial ? missing : wanted).enumerated() {
                if round == rounds.count { rounds.append([]) }
                rounds[round].append((names[place], row, isPartial ? VersionVector() : context))
            }
        }
        for round in rounds where !self.command.dryRun { _ = try await self.cluster.call(round.map(self.put)) }
        return outcomes
    }

    private func isEqual(_ row: TableRow, _ held: TableRow, at now: UInt64) -> Bool {
        guard row.hasValue(of: held, at: now) else { return false }
        guard let expiry = held.expiry else { return row.expiry == nil && row.ttl == nil }
        // A TTL that has run since an earlier import begins again only with --overwrite.
        guard let wanted = row.expiry else {
            return !self.command.overwrite && (row.ttl != nil || self.bucket.timeToLive != nil)
        }
        return max(wanted, expiry) - min(wanted, expiry) <= (self.bucket.conflicts == .siblings ? Self.expiryMargin : 0)
    }

    private func put(_ name: ObjectName, _ row: TableRow, over context: VersionVector) -> ClientRequest {
        let ttl = row.ttl ?? self.bucket.timeToLive.map { UInt64(clamping: $0.attoseconds / 1_000_000_000_000_000) }
        let expiry = row.expiry ?? ttl.map { self.cluster.now + min($0, 1 << 62) }
        return self.cluster.put(
            name, row.value, row.metadata, expiry: expiry, over: context,
            keepsSiblings: self.bucket.conflicts == .siblings)
    }
}
