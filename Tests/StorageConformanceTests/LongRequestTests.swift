import Dispatch
import Foundation
import GyreBase
import GyreCausality
import GyreStorage
import NIOCore
import Synchronization
import TestSize
import Testing

@testable import GyreLevelDB

/// Requests for other objects overtake a request that reads, writes or removes a long record.
struct LongRequestTests {
    /// The ways in which long work reaches the writer.
    enum Path: CaseIterable {
        case rewrite, append, replicate, exchange, hint, heal, delete, sibling, collect, removal, scrub
    }

    private static let shortBytesMax = 20_000
    private static let longBytes = 50_000
    private static let expiry = WallTime(milliseconds: 9)

    private let directory = TemporaryDirectory()
    private let name: ObjectName

    init() throws { self.name = try Sample.name("journal") }

    private func open() throws -> LevelDBEngine {
        try FileManager.default.createDirectory(atPath: self.directory.path, withIntermediateDirectories: true)
        var options = LevelDBOptions()
        options.shortBytesMax = Self.shortBytesMax
        return try LevelDBEngine(path: self.directory.path + "/store", owner: Store.owner, options: options)
    }

    private static func entry(_ counter: UInt64, bytes: Int, after mark: JournalMark = .start) -> Version {
        Version(
            dot: Dot(node: Sample.a, counter: counter), time: HybridTime(rawValue: counter), expiry: Self.expiry,
            metadata: Collection.Kind.list.metadata.appending(to: mark),
            value: ByteBuffer(repeating: UInt8(truncatingIfNeeded: counter), count: bytes))
    }

    /// A put whose tag is the counter of its dot.
    private static func put(_ name: ObjectName, _ version: Version, seen: Seen = .overwrite) -> StorageRequest {
        .update(StorageTag(rawValue: version.dot.counter), name, .put(version, seen: seen, ifAbsent: false))
    }

    private static func smallPut(_ counter: UInt64, _ key: String) throws -> StorageRequest {
        Self.put(try Sample.name(key), Sample.version(counter))
    }

    private static func tags(_ replies: [StorageReply]) -> [UInt64] { replies.map(\.tag.rawValue) }

    private var firstPut: StorageRequest { Self.put(self.name, Self.entry(1, bytes: Self.longBytes)) }

    /// An expired journal is only retired, which changes just its head. A plain value is removed.
    private func initialPut(for path: Path) -> StorageRequest {
        let entry = Self.entry(1, bytes: Self.longBytes)
        return Self.put(self.name, path == .collect ? entry.with(metadata: .none, value: entry.value) : entry)
    }

    private var valueFiles: [String] {
        Files.names(inDirectory: self.directory.path + "/store").filter { $0.hasPrefix("values-") }
    }

    private var scrub: ObjectRange {
        var range = ObjectRange(first: self.name.token, last: self.name.token)
        range.isOrdered = true
        return range
    }

    /// A request with the tag 2 for the journal that `firstPut` has left as `stored`.
    private func request(_ path: Path, stored: Siblings) throws -> StorageRequest {
        let tag = StorageTag(rawValue: 2)
        let other = try #require(Self.entry(2, bytes: Self.longBytes).entry(after: .start))
        let record = Siblings(context: VersionVector([other.dot]), sorted: [other]).encoded
        switch path {
        case .rewrite: return Self.put(self.name, Self.entry(2, bytes: Self.longBytes))
        case .append:
            let mark = try #require(stored.versions.first?.journal)
            return Self.put(self.name, Self.entry(2, bytes: Self.longBytes, after: mark))
        case .replicate: return .merge(tag, self.name, record: record)
        case .exchange: return .merge(tag, self.name, record: record, kind: .background)
        case .hint: return .hint(tag, .keep(target: Sample.b, self.name, record: record, at: Self.expiry))
        case .heal: return .heal(tag, self.name, record: stored.withoutValues().encoded)
        case .delete: return .update(tag, self.name, .delete(seen: .overwrite))
        case .sibling: return Self.put(self.name, Sample.version(2), seen: .blind)
        case .collect: return .collect(tag, self.name, expiredBefore: WallTime(milliseconds: 10))
        case .removal: return .remove(tag, [(self.name, RecordDigest(of: stored.encoded, name: self.name))])
        case .scrub: return .list(tag, self.scrub)
        }
    }

    @Test(arguments: Path.allCases)
    func aSmallWriteOvertakesALongOneUnlessItChangesTheSameObject(_ path: Path) throws {
        let engine = try self.open()
        let twin = try Store(.memory)
        var writer = try CommitWriter(engine, postponesLongWrites: true)
        _ = try twin.commit([self.initialPut(for: path)])
        _ = try writer.commitAll([self.initialPut(for: path)])
        _ = try writer.finishPostponed()
        let long = try self.request(path, stored: try #require(try twin.siblings(self.name)))
        let later = Self.put(self.name, Sample.version(4), seen: .blind)
        let background = StorageRequest.collect(
            StorageTag(rawValue: 5), try Sample.name("c"), expiredBefore: Self.expiry)

        let early = try writer.commitAll([long, try Self.smallPut(3, "other"), later, background])
        #expect(Self.tags(early) == [3])
        let late = try writer.finishPostponed()
        #expect(Self.tags(late) == [2, 4, 5])
        #expect(try late.map(\.outcome.facts) == twin.commit([long, later, background]).map(\.facts))
        #expect(try engine.read(self.name, .record).facts == twin.read(self.name).facts)
        #expect(try engine.runs(of: self.name, from: 0, to: .max).isEmpty)
    }

    @Test func aScrubDelaysNoShortAppendAndShowsIt() throws {
        let engine = try self.open()
        var writer = try CommitWriter(engine, postponesLongWrites: true)
        _ = try writer.commitAll([self.firstPut])
        _ = try writer.finishPostponed()
        let mark = try #require(Self.entry(1, bytes: Self.longBytes).entry(after: .start)?.journal)
        let scrub = StorageRequest.list(StorageTag(rawValue: 2), self.scrub)
        let early = try writer.commitAll([scrub])
        #expect(early.isEmpty)
        var preparer = LongWritePreparer(engine)
        let verified = try preparer.prepare(scrub)

        let appended = try writer.commitAll([Self.put(self.name, Self.entry(3, bytes: 10, after: mark))])
        #expect(Self.tags(appended) == [3])
        let resumed = writer.resume(with: verified)
        guard case .listed(let page)? = try writer.commitAll(resumed).first?.outcome else {
            return #expect(Bool(false), "the listing was postponed again")
        }
        let wanted = try required(engine.list(self.scrub))
        #expect(page.entries.map(\.digest) == wanted.entries.map(\.digest))
        #expect(page.entries.map(\.footprint) == wanted.entries.map(\.footprint))
    }

    @Test func preparedRunsAreNotSweptBeforeTheirCommitButAfterACrash() throws {
        do {
            let engine = try self.open()
            var preparer = LongWritePreparer(engine)
            _ = try preparer.prepare(self.firstPut)
            for _ in 0..<3 { try engine.sweepValues() }
            #expect(self.valueFiles.count == 1)
        }
        let engine = try self.open()
        #expect(try engine.read(self.name, .record).isAbsent)
        try engine.sweepValues()
        #expect(self.valueFiles.isEmpty)
    }

    @Test func aLongRunIsFreedCompletelyAndItsNeighborStays() throws {
        let engine = try self.open()
        var writer = try CommitWriter(engine, postponesLongWrites: true)
        let other = try Sample.name("other")
        let runBytes = 9 << 20
        _ = try writer.commitAll([
            Self.put(self.name, Self.entry(1, bytes: runBytes)), Self.put(other, Self.entry(2, bytes: Self.longBytes)),
        ])
        _ = try writer.finishPostponed()
        let before = engine.figures.diskBytes
        _ = try writer.commitAll([.update(StorageTag(rawValue: 3), self.name, .delete(seen: .overwrite))])
        _ = try writer.finishPostponed()
        try engine.sweepValues(mayWait: false)
        #expect(self.valueFiles.count == 1)
        // A file with holes is measured in whole blocks.
        #expect(engine.figures.diskBytes + UInt64(runBytes) <= before + 4 * ValueFile.blockBytes)
        #expect(try engine.read(other, .record).refusal == nil)
    }

    @Test func theMailboxKeepsBackgroundRequestsAndStaysOpenWhileAPieceIsPostponed() throws {
        let mailbox = Mailbox()
        let scrub = StorageRequest.list(StorageTag(rawValue: 1), self.scrub)
        var postponed = PostponedWrites()
        postponed.append(scrub)
        _ = mailbox.append([scrub], reads: false)
        mailbox.close()
        var requests: [StorageRequest] = []
        #expect(mailbox.take(into: &requests, until: 0, postponed: postponed) == .deadline)
        mailbox.handBack(.listing(verified: []))
        #expect(mailbox.take(into: &requests, until: 0, postponed: postponed) == .requests)
        #expect(requests.isEmpty && mailbox.takeLongWrite() != nil)
        #expect(mailbox.take(into: &requests, until: 0) == .requests)
        #expect(requests.count == 1)
    }

    /// A node that gives up a partition lists it and then removes its objects, while comparisons go on.
    @Test(arguments: ["removed", "other"])
    func aBackgroundMergeWaitsOnlyForTheRemovalOfItsObject(key: String) throws {
        let removal = StorageRequest.remove(StorageTag(rawValue: 2), [(try Sample.name("removed"), nil)])
        let merge = StorageRequest.merge(
            StorageTag(rawValue: 3), try Sample.name(key), record: ByteBuffer(), kind: .background)
        var postponed = PostponedWrites()
        postponed.append(.list(StorageTag(rawValue: 1), self.scrub))
        let mailbox = Mailbox()
        _ = mailbox.append([removal, merge], reads: false)
        var requests: [StorageRequest] = []
        #expect(mailbox.take(into: &requests, until: 0, postponed: postponed) == .requests)
        #expect(requests.map(\.tag.rawValue) == [2, 3])

        #expect(postponed.blocks(removal))
        postponed.append(removal)
        #expect(postponed.blocks(merge) == (key == "removed"))
    }

    /// The first long answer is not consumed until the test says so, which stops only the thread for long reads.
    @Test func aShortReadOvertakesLongOnesWhichAreServedOneAtATime() throws {
        let engine = try self.open()
        do {
            var writer = try CommitWriter(engine)
            _ = try writer.commitAll([self.firstPut, try Self.smallPut(2, "other")])
        }
        let tags = Mutex<[UInt64]>([])
        let answered = DispatchSemaphore(value: 0)
        let consumed = DispatchSemaphore(value: 0)
        let threads = try StorageThreads(
            engine,
            mayRead: { bytes in
                if bytes > Self.longBytes { _ = consumed.wait(timeout: .now() + 60) }
                return true
            },
            onReplies: { replies in
                tags.withLock { $0 += Self.tags(replies) }
                for _ in replies { answered.signal() }
            }, onFailure: { Issue.record($0) })
        var page = ObjectRange(first: self.name.token, last: self.name.token)
        page.shape = .records
        let long: [StorageRequest] = [
            .read(StorageTag(rawValue: 1), self.name, .record), .read(StorageTag(rawValue: 2), self.name, .record),
            .list(StorageTag(rawValue: 3), page),
        ]
        #expect(threads.submit(long) == .queued)
        #expect(answered.wait(timeout: .now() + 30) == .success)
        let short: [StorageRequest] = [
            .read(StorageTag(rawValue: 4), try Sample.name("other"), .record),
            .read(StorageTag(rawValue: 5), self.name, .tail(after: .start)),
        ]
        #expect(threads.submit(short) == .queued)
        for _ in short { #expect(answered.wait(timeout: .now() + 30) == .success) }
        let before = tags.withLock { $0 }
        #expect(before == [1, 4, 5])
        for _ in long { consumed.signal() }
        threads.close()
        let all = tags.withLock { $0 }
        #expect(all == [1, 4, 5, 2, 3])
    }

    /// Random writes to a few journals, with the replies of the engine in memory.
    private static func workload(seed: UInt64, twin: Store) throws -> [(request: StorageRequest, facts: [AnyHashable])]
    {
        var random = SeededRandom(seed: seed)
        return try (1...200 as ClosedRange<UInt64>).map { counter in
            let name = try Sample.name("k\(random.below(4))")
            let versions = try twin.siblings(name)?.versions ?? []
            let mark = versions.count == 1 ? versions[0].journal ?? .start : .start
            let bytes = [10, 3_000, 9_000, 25_000, 40_000][Int(random.below(5))]
            let request: StorageRequest =
                switch random.below(12) {
                case 0: .update(StorageTag(rawValue: counter), name, .delete(seen: .overwrite))
                case 1: Self.put(name, Self.entry(counter, bytes: bytes))
                case 2: Self.put(name, Sample.version(counter), seen: .blind)
                case 3: Self.put(name, Sample.version(counter, String(repeating: "x", count: bytes)))
                default: Self.put(name, Self.entry(counter, bytes: bytes, after: mark))
                }
            return (request, try twin.commit([request])[0].facts)
        }
    }

    @Test(arguments: TestSize.choose(short: UInt64(0)..<2, long: 0..<30))
    func concurrentWritesReadsAndListingsAgreeWithTheEngineInMemory(_ seed: UInt64) throws {
        let twin = try Store(.memory)
        let writes = try Self.workload(seed: seed, twin: twin)
        let got = Mutex<[StorageTag: StorageOutcome]>([:])
        let threads = try StorageThreads(
            try self.open(),
            onReplies: { replies in got.withLock { for reply in replies { $0[reply.tag] = reply.outcome } } },
            onFailure: { Issue.record($0) })
        var random = SeededRandom(seed: seed)
        var everything = ObjectRange(first: Token(rawValue: 0), last: Token(rawValue: .max))
        for (request, _) in writes {
            let read = StorageRequest.read(
                StorageTag(rawValue: 1_000 + request.tag.rawValue), try #require(request.written), .record)
            #expect(threads.submit([request, read]) == .queued)
            usleep(UInt32(random.below(2_000)))
            guard random.chance(1, in: 10) else { continue }
            everything.isOrdered.toggle()
            #expect(threads.submit([.list(StorageTag(rawValue: 2_000 + request.tag.rawValue), everything)]) == .queued)
        }
        threads.close()
        let outcomes = got.withLock { $0 }
        for (request, facts) in writes {
            #expect(outcomes[request.tag]?.facts == facts, "write \(request.tag.rawValue)")
            let read = try #require(outcomes[StorageTag(rawValue: 1_000 + request.tag.rawValue)])
            #expect(read.refusal == nil)
        }
        for _ in 0..<8 { try threads.engine.sweepValues(mayWait: false) }
        for name in Set(writes.compactMap(\.request.written)) {
            #expect(try threads.engine.read(name, .record).facts == twin.read(name).facts)
        }
        #expect(threads.engine.figures.corruptRecords == 0)
    }
}
