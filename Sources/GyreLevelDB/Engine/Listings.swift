public import GyreBase
public import GyreStorage
import NIOCore
import Synchronization

/// How much a listing may read before it is left to a thread for long requests.
struct ListingLimits {
    /// The maximum size of one record, without its runs. A run is a separately stored part of a journal.
    var recordBytesMax = Int.max
    /// The maximum total size of all runs.
    var runBytesMax = Int.max
    /// The page ends once this has been used up by the records that were read (`ObjectRange.readBytesMax`).
    var readBytesLeft = Int.max
    /// Objects whose runs have just been verified. A listing of digests does not read them again.
    var verified: Set<ObjectName> = []
}

extension LevelDBEngine {
    /// Lists the objects of `range` in storage order, up to its limits. It blocks on disk reads and does not fill the
    /// block cache. `onRecord` receives each readable record in full. Returns nil if the scan encounters corruption.
    public func list(
        _ range: ObjectRange, onRecord: (ObjectName, ObjectRecord) -> Void = { _, _ in }
    ) throws(StorageFailure) -> ObjectPage? {
        guard case .listed(let page)? = try self.list(range, within: ListingLimits(), onRecord: onRecord) else {
            return nil
        }
        return page
    }

    /// Returns `listed`, `refused(.corrupt)` if the scan encounters corruption, or nil if the listing would exceed
    /// `limits`. For a verified journal, `onRecord` receives only the tail.
    func list(
        _ range: ObjectRange, within limits: ListingLimits, onRecord: (ObjectName, ObjectRecord) -> Void = { _, _ in }
    ) throws(StorageFailure) -> StorageOutcome? {
        guard let first = range.runs.first else { return .listed(ObjectPage()) }
        let start = range.after.map { StorageKey.bytes(of: $0) } ?? StorageKey.lowerBound(of: first.lowerBound)
        var rest = range.runs[...]
        var limits = limits
        limits.readBytesLeft = range.readBytesMax
        return try self.page(
            from: start, range.countMax, range.bytesMax, range.shape, limits, range.overBefore, onRecord
        ) {
            key in
            guard key.getInteger(at: key.readerIndex, as: UInt8.self) == StorageTable.objects.rawValue,
                let token = key.getInteger(at: key.readerIndex + 1, as: UInt64.self).map(Token.init(rawValue:))
            else { return .past }
            while let run = rest.first, run.upperBound < token { rest.removeFirst() }
            guard let run = rest.first else { return .past }
            if token < run.lowerBound { return .between(StorageKey.lowerBound(of: run.lowerBound)) }
            guard let name = try? StorageKey.name(from: key) else { return .unreadable }
            return name == range.after ? .before : .entry(name)
        }
    }

    func hints(
        for target: NodeID, after: ObjectName?, _ countMax: Int, _ bytesMax: Int, within limits: ListingLimits
    ) throws(StorageFailure) -> StorageOutcome? {
        var start = StorageKey.lowerBound(ofHintsFor: target)
        if let after { RecordPlace(after, hintFor: target).setKey(&start) }
        return try self.page(from: start, countMax, bytesMax, .records, limits) { key in
            guard key.getInteger(at: key.readerIndex, as: UInt8.self) == StorageTable.hints.rawValue,
                key.getInteger(at: key.readerIndex + 1, as: UInt64.self) == target.rawValue
            else { return .past }
            guard let name = try? StorageKey.hintName(from: key, target: target) else { return .unreadable }
            return name == after ? .before : .entry(name)
        }
    }

    /// How a listing classifies a storage key.
    private enum Listing {
        case before
        case entry(ObjectName)
        case unreadable
        /// The key is between two token ranges. The scan skips ahead to the given key.
        case between(ByteBuffer)
        case past
    }

    private func page(
        from start: ByteBuffer, _ countMax: Int, _ bytesMax: Int, _ shape: ListShape, _ limits: ListingLimits,
        _ overBefore: WallTime? = nil,
        _ onRecord: (ObjectName, ObjectRecord) -> Void = { _, _ in }, _ judge: (ByteBuffer) -> Listing
    ) throws(StorageFailure) -> StorageOutcome? {
        var page = ObjectPage()
        var limits = limits
        var isTooLong = false
        var bytes = 0
        var looked = 0
        var scratch = ByteBuffer()
        var failure: StorageFailure?
        func visit(_ key: UnsafeRawBufferPointer, _ value: UnsafeRawBufferPointer) -> ScanStep {
            let name: ObjectName
            let key = ByteBuffer(bytes: key)
            switch judge(key) {
            case .past: return .end
            case .before: return .next
            case .between(let key): return .skip(to: key)
            case .unreadable:
                self.counters.corruptRecords.wrappingAdd(1, ordering: .relaxed)
                return .next
            case .entry(let found): name = found
            }
            guard page.hasRoom(bytes, countMax, bytesMax), ObjectPage.mayLook(looked, countMax),
                limits.readBytesLeft > 0
            else {
                page.next = name
                return .end
            }
            looked += 1
            scratch.clear(minimumCapacity: value.count)
            scratch.writeBytes(value)
            let found: StoredRecord?
            do throws(StorageFailure) {
                found = try self.listed(scratch, of: name, at: key, shape, &limits)
            } catch {
                failure = error
                return .end
            }
            guard let stored = found else {
                isTooLong = true
                return .end
            }
            if case .corrupt = stored { self.counters.corruptRecords.wrappingAdd(1, ordering: .relaxed) }
            if case .present(let record) = stored { onRecord(name, record) }
            guard let entry = ListedObject(name, stored, shape, overBefore: overBefore) else { return .next }
            bytes += entry.bytes
            page.entries.append(entry)
            return .next
        }
        // Only clients wait for listings of heads.
        let isIntact = shape.isOfHeads ? try self.timedScan(from: start, visit) : try self.scan(from: start, visit)
        if let failure { throw failure }
        guard isIntact else { return .refused(.corrupt) }
        return isTooLong ? nil : .listed(page)
    }

    /// Reads as much of a record as a listing needs, and deducts that from `limits`. Returns nil if it exceeds them.
    private func listed(
        _ value: ByteBuffer, of name: ObjectName, at key: ByteBuffer, _ shape: ListShape, _ limits: inout ListingLimits
    ) throws(StorageFailure) -> StoredRecord? {
        if shape == .unverifiedHeads, let place = ValuePlace(value), let head = try self.head(at: place) {
            return .present(head)
        }
        guard ValuePlace.recordBytes(of: value) <= limits.recordBytesMax else { return nil }
        limits.readBytesLeft -= ValuePlace.recordBytes(of: value)
        let stored = try self.record(value, of: name, at: key)
        guard !shape.isOfHeads else { return stored }
        let runBytes = stored.runBytes(for: .record)
        limits.readBytesLeft -= runBytes
        if runBytes == 0 || shape == .digests && limits.verified.contains(name) { return stored }
        guard runBytes <= limits.runBytesMax else { return nil }
        limits.runBytesMax -= runBytes
        return try self.completed(stored, of: name, for: .record)
    }
}
