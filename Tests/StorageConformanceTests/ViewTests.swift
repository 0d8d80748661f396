import Foundation
import GyreBase
import GyreCausality
import GyreStorage
import NIOConcurrencyHelpers
import NIOCore
import Testing

@testable import GyreLevelDB

extension Store {
    fileprivate func ask(_ request: ViewRequest, view: UInt64 = 1) throws -> ViewOutcome? {
        guard case .viewed(let outcome) = try self.commit([.view(self.tag(), view, request)])[0] else { return nil }
        return outcome
    }

    fileprivate func page(_ request: ViewRequest, view: UInt64 = 1) throws -> ViewPage {
        var found: ViewPage?
        if case .page(let page)? = try self.ask(request, view: view) { found = page }
        return try #require(found)
    }

    /// All objects of a view, or its hints for `target`, read in pages of three.
    fileprivate func records(view: UInt64 = 1, target: NodeID? = nil) throws -> [ObjectName: ByteBuffer] {
        var range = ViewRange(first: Token(rawValue: 0), last: Token(rawValue: .max))
        range.target = target
        range.wantsRecords = true
        range.countMax = 3
        var records: [ObjectName: ByteBuffer] = [:]
        while true {
            let page = try self.page(.list(range), view: view)
            #expect(!page.isDamaged)
            for entry in page.entries { #expect(records.updateValue(entry.record, forKey: entry.name) == nil) }
            if page.isComplete { return records }
            range.after = page.entries.last?.name
        }
    }

    fileprivate func liveRecords(_ names: [ObjectName]) throws -> [ObjectName: ByteBuffer] {
        var records: [ObjectName: ByteBuffer] = [:]
        for name in names {
            if case .record(let record, _) = try self.read(name) { records[name] = record }
        }
        return records
    }

    /// Frees everything that the store would free over time.
    fileprivate func reclaim() throws {
        self.engine?.compact()
        for _ in 0..<3 { try self.engine?.sweepValues(mayWait: false) }
    }

    fileprivate var valueFiles: Set<String> {
        Set(
            ((try? FileManager.default.contentsOfDirectory(atPath: self.path)) ?? []).filter { $0.hasPrefix("values-") }
        )
    }
}

@Suite("Read-only views")
struct ViewTests {
    private static func names(_ count: Int) throws -> [ObjectName] { try (0..<count).map { try Sample.name("k\($0)") } }

    private static func append(_ counter: UInt64, to name: ObjectName, in store: Store, restarts: Bool = false) throws {
        let mark = restarts ? nil : try store.siblings(name)?.versions.first?.journal
        let version = Version(
            dot: Dot(node: Sample.a, counter: counter), time: HybridTime(rawValue: counter), expiry: nil,
            metadata: Collection.Kind.list.metadata.appending(to: mark ?? .start),
            value: ByteBuffer(repeating: UInt8(truncatingIfNeeded: counter), count: 3_000))
        #expect(try store.put(name, version).isUpdated)
    }

    @Test(arguments: EngineKind.allCases, [10, 40_000])
    func aViewSurvivesOverwritesDeletesAndCompaction(kind: EngineKind, bytes: Int) throws {
        let store = try Store(kind)
        let names = try Self.names(12)
        for (number, name) in names.dropLast().enumerated() {
            _ = try store.put(name, Sample.version(UInt64(number + 1), String(repeating: "a", count: bytes + number)))
        }
        store.engine?.compact()
        let before = try store.liveRecords(names)
        _ = try store.ask(.open)

        for (number, name) in names.enumerated() {
            _ = try store.put(name, Sample.version(UInt64(number + 100), String(repeating: "b", count: bytes)))
        }
        for name in names.prefix(6) {
            guard case .updated(_, let digest, _, _) = try store.delete(name, .overwrite) else { continue }
            _ = try store.commit([.remove(store.tag(), [(name, digest)])])
        }
        try store.reclaim()
        _ = try store.ask(.open, view: 2)

        #expect(before.count == 11)
        #expect(try store.records() == before)
        let expected = names.map { before[$0] ?? ByteBuffer() }
        #expect(try store.page(.read(names, bytesMax: .max)).entries.map(\.record) == expected)
        #expect(try store.page(.read(names, bytesMax: 1)).entries.count == 1)
        #expect(try store.records(view: 2) == store.liveRecords(names))
        #expect(try store.records(view: 2).count == 6)
    }

    @Test(arguments: EngineKind.allCases)
    func aListingOfDigestsReadsLimitedBytes(kind: EngineKind) throws {
        let store = try Store(kind)
        for name in try Self.names(5) {
            _ = try store.put(name, Sample.version(1, String(repeating: "a", count: 9_000)))
        }
        _ = try store.ask(.open)
        var range = ViewRange(first: Token(rawValue: 0), last: Token(rawValue: .max))
        range.bytesMax = 1_000
        let page = try store.page(.list(range))
        #expect(page.entries.count == 2 && !page.isComplete)
    }

    @Test func replacedValuesAreFreedWhenTheViewIsClosed() throws {
        let store = try Store(.valueFiles)
        let name = try Sample.name("k")
        _ = try store.put(name, Sample.version(1, String(repeating: "a", count: 40_000)))
        let files = store.valueFiles
        _ = try store.ask(.open)
        guard case .updated(_, let digest, _, _) = try store.delete(name, .overwrite) else {
            Issue.record("the delete has failed")
            return
        }
        _ = try store.commit([.remove(store.tag(), [(name, digest)])])
        try store.reclaim()
        #expect(!files.isEmpty && store.valueFiles.isSuperset(of: files))
        _ = try store.ask(.close)
        try store.reclaim()
        #expect(store.valueFiles.isDisjoint(with: files))
    }

    @Test(arguments: EngineKind.allCases)
    func aViewHasWholeJournalsAfterTheyWereReplaced(kind: EngineKind) throws {
        let store = try Store(kind)
        let names = try Self.names(4)
        for counter in 1...UInt64(40) { try Self.append(counter, to: names[Int(counter % 4)], in: store) }
        let before = try store.liveRecords(names)
        _ = try store.ask(.open)
        for counter in 41...UInt64(60) {
            try Self.append(counter, to: names[Int(counter % 4)], in: store, restarts: counter < 43)
        }
        try store.reclaim()
        #expect(before.values.allSatisfy { $0.readableBytes > 30_000 })
        #expect(try store.records() == before)
        #expect(try store.page(.read([names[1]], bytesMax: .max)).entries.first?.record == before[names[1]])
    }

    @Test(arguments: EngineKind.allCases)
    func aViewKeepsHintsThatWereDelivered(kind: EngineKind) throws {
        let store = try Store(kind)
        let names = try Self.names(8)
        let record = Sample.record(Sample.version(1))
        for (number, name) in names.enumerated() {
            let target = number < 5 ? Sample.a : Sample.b
            _ = try store.commit([
                .hint(store.tag(), .keep(target: target, name, record: record, at: WallTime(milliseconds: 1)))
            ])
        }
        _ = try store.ask(.open)
        for name in names {
            let digest = RecordDigest(of: record, name: name)
            _ = try store.commit([.hint(store.tag(), .drop(target: Sample.a, name, digest: digest))])
        }
        try store.reclaim()

        var found: [NodeID: [UInt32]] = [:]
        while case .partitions(let next)? = try store.ask(.hintedPartitions(after: found.keys.max(), partitionCount: 8)),
            let target = next.target
        {
            found[target] = next.indexes
        }
        func partitions(_ names: ArraySlice<ObjectName>) -> [UInt32] {
            Set(names.map { UInt32($0.token.rawValue >> 61) }).sorted()
        }
        #expect(found == [Sample.a: partitions(names[..<5]), Sample.b: partitions(names[5...])])
        #expect(try Set(store.records(target: Sample.a).keys) == Set(names[..<5]))
        #expect(try store.records().isEmpty)
    }

    @Test(arguments: EngineKind.allCases)
    func aViewKeepsTransactionsThatWereForgotten(kind: EngineKind) throws {
        let store = try Store(kind)
        let keys = ["a", "ab", "b"].map { ByteBuffer(string: $0) }
        _ = try store.commit([.transactions(store.tag(), TransactionChanges(keys.map { (key: $0, value: $0) }))])
        _ = try store.ask(.open)
        _ = try store.commit([.transactions(store.tag(), TransactionChanges(keys.map { (key: $0, value: nil) }))])
        try store.reclaim()
        var found: [ByteBuffer] = []
        while case .transactions(let page, let isComplete)? = try store.ask(
            .transactions(after: found.last, countMax: 1, bytesMax: .max))
        {
            found += page.map(\.value)
            if isComplete { break }
        }
        #expect(found == keys)
    }

    @Test(arguments: EngineKind.allCases)
    func aCorruptRecordIsLeftOutAndReported(kind: EngineKind) throws {
        let store = try Store(kind)
        let names = try Self.names(3)
        for name in names { _ = try store.put(name, Sample.version(1)) }
        try store.corrupt(names[1])
        _ = try store.ask(.open)
        let page = try store.page(.list(ViewRange(first: Token(rawValue: 0), last: Token(rawValue: .max))))
        #expect(Set(page.entries.map(\.name)) == [names[0], names[2]])
        #expect(page.isDamaged)
        #expect(try store.page(.read([names[1]], bytesMax: .max)).isDamaged)
        #expect(try store.page(.read([names[0]], bytesMax: .max)).isDamaged == false)
    }

    @Test(arguments: EngineKind.allCases)
    func aViewEndsWhenItIsClosedAndWithItsStore(kind: EngineKind) throws {
        let store = try Store(kind)
        func isOpen(_ view: UInt64) throws -> Bool {
            if case .page? = try store.ask(.read([], bytesMax: 1), view: view) { true } else { false }
        }
        _ = try store.ask(.open, view: 1)
        _ = try store.ask(.open, view: 2)
        _ = try store.ask(.close, view: 1)
        #expect(try [isOpen(1), isOpen(2)] == [false, true])
        try store.reopen()
        #expect(try [isOpen(1), isOpen(2)] == [false, false])
    }

    @Test func aReadOfAViewDelaysNeitherClientsNorAnotherCut() throws {
        let store = try Store(.levelDB)
        let name = try Sample.name("k")
        _ = try store.put(name, Sample.version(1))
        store.close()
        let engine = try LevelDBEngine(path: store.path, owner: Store.owner, options: LevelDBOptions())
        let answered = DispatchSemaphore(value: 0)
        let unblocked = DispatchSemaphore(value: 0)
        let tags = NIOLockedValueBox<[UInt64]>([])
        let threads = try StorageThreads(
            engine,
            onReplies: { replies in
                for reply in replies {
                    tags.withLockedValue { $0.append(reply.tag.rawValue) }
                    answered.signal()
                    // This blocks the thread that reads views.
                    if reply.tag.rawValue == 2 { unblocked.wait() }
                }
            }, onFailure: { _ in })
        let requests: [StorageRequest] = [
            .view(StorageTag(rawValue: 1), 1, .open), .view(StorageTag(rawValue: 2), 1, .read([name], bytesMax: 1)),
            .read(StorageTag(rawValue: 3), name, .record), .view(StorageTag(rawValue: 4), 2, .open),
        ]
        for request in requests {
            #expect(threads.submit([request]) == .queued)
            #expect(answered.wait(timeout: .now() + 60) == .success)
        }
        unblocked.signal()
        threads.close()
        #expect(tags.withLockedValue { $0 } == [1, 2, 3, 4])
        #expect(engine.views.isEmpty)
    }
}
