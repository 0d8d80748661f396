import GyreBase
import GyreStorage
import NIOCore
import Synchronization

/// Reads from views, which show the store as it was at one moment (`StoreView`). These reads bypass the record cache,
/// which has newer records and is reserved for client requests.
extension LevelDBEngine {
    /// Executes a request on the view `number`. Any thread may open or close a view, but only one thread at a time may
    /// read views.
    func outcome(of request: ViewRequest, view number: UInt64) throws(StorageFailure) -> ViewOutcome {
        if case .open = request { return self.openView(number) }
        guard let view = self.views[number] else { return .closed }
        let outcome = try self.outcome(of: request, number, view)
        if case .page(let page) = outcome {
            self.counters.corruptRecords.wrappingAdd(UInt64(page.corruptNames.count), ordering: .relaxed)
        }
        if case .corrupt(let text)? = view.damage { self.counters.noteDamage(text) }
        return outcome
    }

    private func outcome(of request: ViewRequest, _ number: UInt64, _ view: StoreView) throws(StorageFailure)
        -> ViewOutcome
    {
        switch request {
        case .open, .close:
            self.views.set(nil, for: number)
            return .closed
        case .list(let range): return .page(try self.list(range, in: view))
        case .read(let names, let bytesMax): return .page(try self.read(names, bytesMax: bytesMax, in: view))
        case .storedPartitions(let count): return .partitions(self.partitions(of: nil, count: count, in: view))
        case .hintedPartitions(let after, let count):
            guard let target = self.hintTarget(after: after, in: view) else {
                var none = ViewPartitions(partitionCount: count)
                none.hasLostBlocks = view.damage != nil
                return .partitions(none)
            }
            return .partitions(self.partitions(of: target, count: count, in: view))
        case .transactions(let after, let countMax, let bytesMax):
            return self.transactions(after: after, countMax: countMax, bytesMax: bytesMax, in: view)
        }
    }

    private func openView(_ number: UInt64) -> ViewOutcome {
        // Pin the value files before creating the iterator, or a value that the iterator sees could be freed in
        // between.
        let pin = ValueFiles.Pin(self.values)
        do throws(LookupError) {
            let view = StoreView(try self.database.cursor(), pin)
            pin.limitToExistingFiles()
            self.views.set(view, for: number)
            return .open
        } catch {
            return .closed
        }
    }

    /// The prefix of the storage keys of objects, or of the hints for `target`.
    private static func prefix(of target: NodeID?) -> ByteBuffer {
        target.map { StorageKey.lowerBound(ofHintsFor: $0) } ?? ByteBuffer(integer: StorageTable.objects.rawValue)
    }

    private static func lowerBound(of token: Token, _ prefix: ByteBuffer) -> ByteBuffer {
        var key = prefix
        key.writeInteger(token.rawValue)
        return key
    }

    /// The eight bytes that follow `prefix`; nil if `key` does not begin with it.
    private static func word(after prefix: ByteBuffer, in key: UnsafeRawBufferPointer) -> UInt64? {
        guard key.count >= prefix.readableBytes + 8, key.starts(with: prefix.readableBytesView) else { return nil }
        return UInt64(bigEndian: key.loadUnaligned(fromByteOffset: prefix.readableBytes, as: UInt64.self))
    }

    private static func name(from key: ByteBuffer, target: NodeID?) -> ObjectName? {
        guard let target else { return try? StorageKey.name(from: key) }
        return try? StorageKey.hintName(from: key, target: target)
    }

    private func list(_ range: ViewRange, in view: StoreView) throws(StorageFailure) -> ViewPage {
        let prefix = Self.prefix(of: range.target)
        var page = ViewPage()
        var failure: StorageFailure?
        let start = Self.lowerBound(of: max(range.first, range.after?.token ?? range.first), prefix)
        view.scan(from: start) { rawKey, value in
            guard let token = Self.word(after: prefix, in: rawKey), token <= range.last.rawValue else { return .end }
            var key = ByteBuffer(bytes: rawKey)
            guard let name = Self.name(from: key, target: range.target) else {
                page.hasLostBlocks = true
                return .next
            }
            guard range.contains(name) else { return .next }
            guard page.hasRoom(countMax: range.countMax, bytesMax: range.bytesMax) else {
                page.isComplete = false
                return .end
            }
            do throws(StorageFailure) {
                let stored = try self.storedRecord(ByteBuffer(bytes: value), of: name)
                guard range.wantsRecords, stored.mayHaveRuns else {
                    page.addListed(name, stored, wantsRecord: range.wantsRecords)
                    return .next
                }
                page.addListed(name, try self.whole(stored, of: name, in: view), wantsRecord: true)
            } catch {
                failure = error
                return .end
            }
            // Seek past this key, because reading the journal's earlier entries has moved the iterator.
            key.writeInteger(UInt8(0))
            return .skip(to: key)
        }
        if let failure { throw failure }
        if view.damage != nil { page.hasLostBlocks = true }
        return page
    }

    private func read(_ names: [ObjectName], bytesMax: Int, in view: StoreView) throws(StorageFailure) -> ViewPage {
        var page = ViewPage()
        for name in names where page.hasRoom(countMax: .max, bytesMax: bytesMax) {
            guard let value = view.value(StorageKey.bytes(of: name)) else {
                page.addRead(name, .absent)
                continue
            }
            page.addRead(name, try self.whole(try self.storedRecord(value, of: name), of: name, in: view))
        }
        page.isComplete = page.entries.count == names.count
        if view.damage != nil { page.hasLostBlocks = true }
        return page
    }

    /// Returns the record that `value` contains or refers to. Value files keep everything that a view refers to, so a
    /// missing record is corrupt.
    private func storedRecord(_ value: ByteBuffer, of name: ObjectName) throws(StorageFailure) -> StoredRecord {
        guard let place = ValuePlace(value) else { return RecordFormat.read(value, name: name) }
        guard let bytes = try self.values.read(place) else { return .corrupt }
        return RecordFormat.read(bytes, name: name)
    }

    private func partitions(of target: NodeID?, count: Int, in view: StoreView) -> ViewPartitions {
        let prefix = Self.prefix(of: target)
        var partitions = ViewPartitions(partitionCount: count)
        partitions.target = target
        view.scan(from: prefix) { key, _ in
            guard let token = Self.word(after: prefix, in: key), let next = partitions.add(Token(rawValue: token))
            else { return .end }
            return .skip(to: Self.lowerBound(of: next, prefix))
        }
        partitions.hasLostBlocks = view.damage != nil
        return partitions
    }

    private func hintTarget(after: NodeID?, in view: StoreView) -> NodeID? {
        guard after?.rawValue != UInt64.max else { return nil }
        let table = ByteBuffer(integer: StorageTable.hints.rawValue)
        let first = NodeID(rawValue: (after?.rawValue ?? 0) + 1)
        var target: NodeID?
        view.scan(from: StorageKey.lowerBound(ofHintsFor: first)) { key, _ in
            target = Self.word(after: table, in: key).map { NodeID(rawValue: $0) }
            return .end
        }
        return target
    }

    private func transactions(after: ByteBuffer?, countMax: Int, bytesMax: Int, in view: StoreView) -> ViewOutcome {
        var start = StorageKey.transaction(after ?? ByteBuffer())
        if after != nil { start.writeInteger(UInt8(0)) }
        var page: [(key: ByteBuffer, value: ByteBuffer)] = []
        var bytes = 0
        var isComplete = true
        view.scan(from: start) { key, value in
            guard key.first == StorageTable.transactions.rawValue else { return .end }
            guard page.isEmpty || page.count < countMax && bytes < bytesMax else {
                isComplete = false
                return .end
            }
            bytes += value.count
            page.append((ByteBuffer(bytes: key.dropFirst()), ByteBuffer(bytes: value)))
            return .next
        }
        // Fail if the view is damaged, because a transaction whose decision record is missing would count as aborted.
        return view.damage == nil ? .transactions(page, isComplete: isComplete) : .closed
    }
}
