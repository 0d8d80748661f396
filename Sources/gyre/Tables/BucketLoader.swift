import GyreBase
import GyreCausality
import GyreClient
import GyreImportExport
import GyreMessages
import GyreRedis
import NIOCore

/// Compares the rows of a file with the keys of one bucket, and writes those that are missing.
struct BucketLoader {
    /// The tolerance, in milliseconds, for comparing expiry times in a bucket that keeps siblings. A put to such a
    /// bucket carries a relative TTL instead of an absolute time.
    private static let expiryMargin: UInt64 = 5_000

    /// What the import does with one key.
    struct Plan {
        let outcome: ImportTally.Outcome
        /// The rows to write, in order.
        var rows: [TableRow] = []
        /// The causal context that the rows replace.
        var context = VersionVector()
        var wasAbsent = false
    }

    let command: ImportCommand
    let cluster: RedisDatabases
    let bucket: Bucket

    /// Compares and writes a batch. A key that the cluster refuses does not affect the others.
    func settle(_ keys: [[TableRow]], _ names: [ObjectName], attempt: Int = 1) async throws -> [Result<
        Plan, GyreError
    >] {
        var plans = try await self.plans(for: keys, names)
        guard !self.command.dryRun else { return plans }
        // The siblings of a key are written one after another, to preserve which of them is the latest.
        for round in 0..<(keys.map(\.count).max() ?? 0) {
            var places: [Int] = []
            var puts: [ClientRequest] = []
            for case (let place, .success(let plan)) in plans.enumerated() where round < plan.rows.count {
                places.append(place)
                let mode = try await self.cluster.mode(
                    for: names[place], wasAbsent: plan.wasAbsent, overwrites: self.command.overwrite)
                puts.append(self.put(names[place], plan.rows[round], over: plan.context, mode: mode))
            }
            for case (let place, .failure(let error)) in zip(places, try await self.cluster.results(of: puts)) {
                plans[place] = .failure(error)
            }
        }
        guard attempt < LoadMode.attemptsMax else { return plans }
        // A client has created these keys since they were compared, so compare and write them again.
        for case (let place, .failure(let error)) in plans.enumerated() where error.code == .exists {
            plans[place] = try await self.settle([keys[place]], [names[place]], attempt: attempt + 1)[0]
        }
        return plans
    }

    private func plans(for keys: [[TableRow]], _ names: [ObjectName]) async throws -> [Result<Plan, GyreError>] {
        var plans: [Result<Plan, GyreError>] = []
        do {
            try await self.cluster.readWhole(names: names) { place, response, time in
                plans.append(self.plan(for: keys[place], response, at: time.milliseconds))
            }
            return plans
        } catch let error as GyreError where error.concernsOneKey {
            guard keys.count > 1 else { return [.failure(error)] }
        }
        // The error does not identify the failed read, so read the remaining keys one by one.
        for place in plans.count..<keys.count { plans += try await self.plans(for: [keys[place]], [names[place]]) }
        return plans
    }

    private func plan(for rows: [TableRow], _ response: ClientResponse, at now: UInt64) -> Result<Plan, GyreError> {
        let wanted = rows.filter { $0.isLive(at: now) }
        guard !wanted.isEmpty else { return .success(Plan(outcome: .expired)) }
        guard response != .failed(.longList) else {
            return .failure(
                GyreError(
                    .badRequest, "this key already holds a list that is too large to compare; delete the key first"))
        }
        guard let stored = StoredRows(response, key: rows[0].key, at: now) else {
            return .failure(GyreError(.corrupt, "the stored value of this key is corrupt; delete the key first"))
        }
        var others = stored.rows
        let missing = wanted.filter { row in
            others.firstIndex { self.isEqual(row, $0, at: now) }.map { others.remove(at: $0) } == nil
        }
        // Remove every stored row that equals a wanted row, because a retried put may have been stored twice.
        others.removeAll { other in wanted.contains { self.isEqual($0, other, at: now) } }
        guard !missing.isEmpty || !others.isEmpty else { return .success(Plan(outcome: .equal)) }
        guard others.isEmpty || self.command.overwrite else { return .success(Plan(outcome: .conflict)) }
        // An interrupted import may have written only some of the siblings, so write only the missing ones.
        if others.isEmpty, !stored.rows.isEmpty { return .success(Plan(outcome: .written, rows: missing)) }
        let wasAbsent = if case .notFound = response { true } else { false }
        return .success(Plan(outcome: .written, rows: wanted, context: stored.context, wasAbsent: wasAbsent))
    }

    private func isEqual(_ row: TableRow, _ stored: TableRow, at now: UInt64) -> Bool {
        guard row.hasValue(of: stored, at: now) else { return false }
        guard let expiry = stored.expiry else { return row.expiry == nil && row.ttl == nil }
        guard !row.isPermanent else { return false }
        // The row has no absolute expiry. A TTL that an earlier import started counts as equal, unless --overwrite is
        // set.
        guard let wanted = row.expiry else {
            return !self.command.overwrite && (row.ttl != nil || self.bucket.timeToLive != nil)
        }
        return max(wanted, expiry) - min(wanted, expiry) <= (self.bucket.conflicts == .siblings ? Self.expiryMargin : 0)
    }

    private func put(_ name: ObjectName, _ row: TableRow, over context: VersionVector, mode: LoadMode) -> ClientRequest
    {
        let ttl = row.ttl ?? self.bucket.timeToLive.map { UInt64(clamping: $0.attoseconds / 1_000_000_000_000_000) }
        let expiry = row.isPermanent ? nil : row.expiry ?? ttl.map { self.cluster.now + min($0, 1 << 62) }
        return self.cluster.put(
            name, row.value, row.metadata, expiry: expiry, over: context, mode: mode,
            keepsSiblings: self.bucket.conflicts == .siblings)
    }
}
