import GyreBase
import GyreCausality
import GyreClient
import GyreMessages
import GyreReports
import NIOCore

/// Restores one partition of a backup into a cluster.
///
/// A first pass only compares the keys. The restore then removes the keys that earlier restores wrote and this backup
/// lacks, and stores a `RestoreNote` for each key that it will write. A second pass writes those keys. This order
/// ensures that an interrupted restore never leaves a key without its note.
struct PartitionRestore: Sendable {
    let job: RestoreJob
    /// The records of the keys that the options select.
    let records: SelectedRecords
    let report: SharedReport

    private var requests: RestoreRequests { self.job.requests }
    private var options: RestoreOptions { self.job.options }

    /// The outcome for one key, with the fingerprints of the cluster's versions (`found`) and the backup's (`wanted`).
    private struct Comparison {
        let name: ObjectName
        let outcome: RestoreReport.Outcome
        var found: [UInt64] = []
        var wanted: [UInt64] = []
        /// The timestamp of the newer value that the restore replaces.
        var replaced: HybridTime?
        /// The record of a key that has no value in the cluster.
        var absence: Siblings?
    }

    /// The inputs of one pass over the keys, which either only compares them (`isDry`) or also writes them.
    private struct Pass {
        let isDry: Bool
        var notes: [ObjectName: [RestoreNote]] = [:]
        /// The `Comparison.replaced` timestamps from the first pass. The second pass reuses them, because the notes'
        /// fingerprints depend on them.
        var replaced: [ObjectName: HybridTime] = [:]
        /// The `Comparison.absence` records from the first pass. Such a key is not read again: a strict put checks that it
        /// is still absent, and any other put merges with a concurrent write.
        var absences: [ObjectName: Siblings] = [:]
    }

    func run() async throws {
        let selection = self.options.selection
        guard !self.options.picksKeys else {
            return try await self.restore(where: selection.has, Pass(isDry: self.options.isDry)) {
                try self.report.add($0.outcome)
            }
        }
        let pages = try await NotePages(self.requests, partition: self.records.index.partition)
        var notes = Dictionary(grouping: pages.notes, by: \.name)
        var second = Pass(isDry: false, notes: notes)
        let partition = self.records.index.partition
        var absent = Set(
            notes.keys.filter { selection.has($0) && self.job.backup.wouldHave($0, inPartition: partition) })
        var differing: Set<ObjectName> = []
        try await self.restore(where: selection.has, Pass(isDry: true, notes: notes)) { key in
            // A key that could not be compared is still in the backup, so it must not be removed and keeps its notes.
            if case .failed = key.outcome { absent.remove(key.name) }
            if !key.wanted.isEmpty {
                absent.remove(key.name)
                notes[key.name]?.removeAll { !key.found.contains($0.fingerprint) }
            }
            guard case .written = key.outcome, !self.options.isDry else { return try self.report.add(key.outcome) }
            differing.insert(key.name)
            second.replaced[key.name] = key.replaced
            second.absences[key.name] = key.absence
            for fingerprint in key.wanted where !key.found.contains(fingerprint) {
                notes[key.name, default: []].append(self.job.note(key.name, fingerprint))
            }
        }
        let outdated = absent.map { name in (name, notes[name, default: []].filter(self.outdates)) }
        try await sideBySide(outdated.filter { !$0.1.isEmpty }) { name, proofs in
            (name, proofs, try await self.removal(of: name, provenBy: proofs))
        } done: { name, proofs, result in
            switch result {
            case .success(true) where !self.job.backup.provesAbsence: try self.report.add(.spared)
            case .success(let isRemoved):
                if isRemoved { try self.report.add(.removed) }
                notes[name]?.removeAll { proofs.contains($0) }
            case .failure(let error): try self.report.add(.failed(name, error))
            }
        }
        guard !self.options.isDry else { return }
        try await pages.write(notes.values.joined())
        try await self.restore(where: differing.contains, second) { try self.report.add($0.outcome) }
    }

    // MARK: - Writing keys

    private func restore(
        where isChosen: (ObjectName) -> Bool, _ pass: Pass, done: (Comparison) throws -> Void
    ) async throws {
        for batch in self.records.batches(where: isChosen) {
            try await sideBySide(try self.records.records(of: batch)) { entry -> Comparison in
                let kept = try entry.restorableSiblings()
                let name = try self.options.into.map { try ObjectName(bucket: $0, key: entry.name.key) } ?? entry.name
                // A repeated attempt must read the key, because the earlier one may have written it.
                var known = pass.absences[name]
                do {
                    return try await self.requests.repeatingAfterConflict {
                        try await self.restore(entry.name, as: name, kept, pass, known: known.take())
                    }
                } catch let error as GyreError {
                    return Comparison(name: name, outcome: .failed(name, error))
                }
            } done: {
                try done($0)
            }
        }
    }

    private func restore(
        _ source: ObjectName, as name: ObjectName, _ kept: Siblings, _ pass: Pass, known: Siblings?
    ) async throws -> Comparison {
        let now = self.job.now
        var wanted = kept.versionsToRestore(at: now, showsOne: self.job.backup.showsOne(in: source.bucket))
        guard !wanted.isEmpty else { return Comparison(name: name, outcome: .expired) }
        // Advancing the timestamp changes the fingerprint, so old notes cannot let a later restore remove the key.
        if self.options.picksKeys { wanted = wanted.map { $0.dated($0.time.next) } }
        let bytes = wanted.reduce(0) { $0 + $1.value.readableBytes }
        let found = if let known { known } else { try await self.requests.read(name, expectedBytes: bytes) }
        let lostSegments = try await self.job.mend(found, of: name)
        var replaced = pass.replaced[name]
        func compared(_ outcome: RestoreReport.Outcome) -> Comparison {
            Comparison(
                name: name, outcome: outcome, found: found.versions.map(RestoreNote.fingerprint),
                wanted: wanted.map(RestoreNote.fingerprint), replaced: replaced,
                absence: found.versions.isEmpty ? found : nil)
        }
        if RestoreRule.isSame(found.versions, as: wanted) {
            return compared(lostSegments == 0 ? .same : .incompleteList(name, lacking: lostSegments))
        }
        if lostSegments > 0 {
            self.job.meter.warn("the backup is missing \(countText(lostSegments, "segment")) of \(name.asList)")
        }
        if self.job.rule.isNewer(found, thanSeen: kept.context, wanted, notes: pass.notes[name] ?? []) {
            guard self.options.replacesNewer else {
                return compared(.newer(NewerKey(name, kept: wanted, found: found.versions, at: now)))
            }
            replaced = replaced ?? found.versions.map(\.time).max()
        }
        // Give the value a later timestamp than the value that it replaces. A concurrent `INCR` may keep the replaced
        // value as a sibling, which would otherwise win.
        if let replaced { wanted = wanted.dated(after: replaced) }
        guard !pass.isDry else { return compared(.written) }
        let mode = try await self.requests.mode(for: name, found: found, overwrites: self.options.replacesNewer)
        var seen = Seen.given(found.context)
        let lacking = try await self.job.restore(wanted.segments, of: name) {
            for version in wanted {
                var put = PutRequest(
                    id: self.requests.nextID(), name: name, seen: seen, value: version.value,
                    metadata: version.withoutControls.metadata,
                    timeToLiveMilliseconds: self.job.timeToLive(of: version))
                put.exactExpiry = version.expiry
                put.time = version.time
                put.skipsClientLimits = true
                if seen != .blind { mode.apply(to: &put) }
                try await self.requests.put(put, recordBytes: bytes)
                seen = .blind
            }
        }
        return compared(lacking == 0 ? .written : .incompleteList(name, lacking: lacking))
    }

    // MARK: - Removing keys

    /// Whether a key that is absent from this backup should be removed, given that the restore in `note` wrote it.
    private func outdates(_ note: RestoreNote) -> Bool {
        self.job.rule.nodes.contains(note.source)
            && (self.options.replacesNewer || note.beganMilliseconds < self.job.rule.beganMilliseconds)
    }

    /// Like `remove`, but returns a `GyreError` as a failure instead of throwing it.
    private func removal(of name: ObjectName, provenBy notes: [RestoreNote]) async throws -> Result<Bool, GyreError> {
        do { return .success(try await self.remove(name, provenBy: notes)) } catch let error as GyreError {
            return .failure(error)
        }
    }

    /// Removes a key if each of its versions has a note. A concurrent write is not in the delete's causal context, so
    /// it survives. If the backup may lack keys, this only reports whether the key would be removed.
    private func remove(_ name: ObjectName, provenBy notes: [RestoreNote]) async throws -> Bool {
        let found = try await self.requests.withRetries { try await self.requests.read(name) }
        let noted = Set(notes.map(\.fingerprint))
        guard !found.versions.isEmpty, noted.isSuperset(of: found.versions.map(RestoreNote.fingerprint)) else {
            return false
        }
        guard !self.options.isDry, self.job.backup.provesAbsence else { return true }
        return try await self.requests.withRetries { try await self.requests.delete(name, found: found) }
    }
}

extension RestoreReport.Outcome {
    fileprivate static func incompleteList(_ name: ObjectName, lacking count: Int) -> Self {
        .failed(
            name, GyreError(.corrupt, "the list is incomplete, because the backup is missing \(count) of its segments"))
    }
}
