import GyreBase
import GyreCausality
import GyreStorage
import NIOCore
import Testing

@Suite("The change log on both engines")
struct ChangeLogTests {
    private let wall = WallTime(milliseconds: 258)

    private func running(_ kind: EngineKind) throws -> Store {
        let store = try Store(kind)
        try store.log(.turn(epoch: 5))
        return store
    }

    private func logged(_ key: String, _ origin: LoggedName.Origin = .own) throws -> LoggedName {
        LoggedName(try Sample.name(key, bucket: "b"), origin)
    }

    /// Adds entries of 13 bytes.
    private func fill(_ store: Store, entries: Int) throws {
        let note = LogRequest.note([try self.logged("k")], at: self.wall)
        _ = try store.commit((0..<entries).map { _ in .changes(store.tag(), note) })
    }

    @Test(arguments: EngineKind.allCases)
    func hasNothingOfTheTimeWhenItIsOff(_ kind: EngineKind) throws {
        let store = try Store(kind)
        for (epoch, key) in [(0, "before"), (5, "during"), (0, "after")] as [(UInt64, String)] {
            try store.log(.turn(epoch: epoch))
            try store.reopen()
            #expect(store.recovered.changes.epoch == epoch)
            _ = try store.put(self.logged(key).name, Sample.version(1))
            try store.log(.note([self.logged(key, .received)], at: self.wall))
        }
        #expect(try store.page().entries.flatMap(\.names) == [self.logged("during"), self.logged("during", .received)])
    }

    @Test(arguments: EngineKind.withWholeBatches)
    func aCommitHasOneEntryWithWhatItCoordinatedAndChanged(_ kind: EngineKind) throws {
        let store = try self.running(kind)
        let (own, hinted) = (try self.logged("a"), try self.logged("h", .fallback(Sample.b)))
        let (other, record) = (try Sample.name("other"), Sample.record(Sample.version(9)))
        func put(_ counter: UInt64) -> Update {
            .put(Sample.version(counter), seen: .blind, ifAbsent: true, now: self.wall)
        }
        _ = try store.commit([
            .update(store.tag(), own.name, put(1)), .merge(store.tag(), other, record: record),
            .update(store.tag(), other, put(10)),
            .hint(store.tag(), .keep(target: Sample.b, other, record: record, at: self.wall)),
            .hint(store.tag(), .update(target: Sample.b, hinted.name, put(11), at: self.wall)),
        ])
        for _ in 0..<2 {
            _ = try store.commit([
                .update(store.tag(), own.name, .delete(seen: .overwrite, now: WallTime(milliseconds: 300)))
            ])
        }
        try store.reopen()
        let page = try store.page()
        #expect(page.entries.map(\.names) == [[own, hinted], [own]])
        #expect(page.entries.map(\.time.milliseconds) == [258, 300])
        #expect(page.entries.map(\.position) == [0, 26])
        #expect(page.next == 39)
        #expect(page.extent == store.recovered.changes)
    }

    @Test(arguments: EngineKind.allCases)
    func isReadInWholeEntriesAndOnlyFromWhereOneBegins(_ kind: EngineKind) throws {
        let store = try self.running(kind)
        try self.fill(store, entries: 2)
        try store.reopen()
        try self.fill(store, entries: 2)
        let page = try store.log(.read(from: 13, bytes: 14))
        #expect(page.entries.map(\.position) == [13, 26])
        #expect(page.next == 39)
        #expect(try store.page(from: 52).next == 52)
        for start in [1, 53, UInt64.max] { #expect(try store.page(from: start).next == nil) }
    }

    @Test(arguments: EngineKind.allCases)
    func manyNamesAreSplitIntoEntries(_ kind: EngineKind) throws {
        let store = try self.running(kind)
        let names = try (0..<200).map { try self.logged("\($0)" + String(repeating: "k", count: 200)) }
        try store.log(.note(names, at: self.wall))
        #expect(try store.page().entries.count == 3)
        #expect(try store.page().entries.flatMap(\.names) == names)
    }

    @Test(arguments: EngineKind.allCases)
    func isTrimmedInBoundedStepsAndShowsTheGap(_ kind: EngineKind) throws {
        let store = try self.running(kind)
        try self.fill(store, entries: ChangeLog.trimMax + 3)
        let end = UInt64(ChangeLog.trimMax + 3) * 13
        for (before, start) in [(14, 26), (13, 26), (end, end - 13), (end, end)] as [(UInt64, UInt64)] {
            #expect(try store.log(.trim(before: before)).extent.start == start)
            try store.reopen()
            #expect(store.recovered.changes.start == start)
            #expect(try store.page(from: start - 13).next == nil)
            #expect(try store.page(from: start).next == end)
        }
    }

    @Test(arguments: EngineKind.allCases)
    func theDocumentOfRegionsIsKept(_ kind: EngineKind) throws {
        let store = try Store(kind)
        _ = try store.commit([.keep(store.tag(), document: .regions, ByteBuffer(string: "eu"))])
        try store.reopen()
        #expect(store.recovered.regions == ByteBuffer(string: "eu"))
    }

    @Test func hasItsGoldenBytes() throws {
        func expect(_ bytes: ByteBuffer, _ golden: String) {
            let hex: String = bytes.readableBytesView.map { hexadecimal(UInt64($0)).suffix(2) }.joined()
            #expect(hex == golden.filter { $0 != " " })
        }
        let store = try self.running(.levelDB)
        try self.fill(store, entries: 1)
        try store.log(.trim(before: 13))
        try store.log(.note([.own, .received, .fallback(Sample.b)].map { try self.logged("k", $0) }, at: self.wall))
        store.close()
        expect(ChangeLog.key(13), "08 000000000000000d")
        try RawStore.change(store.path) { raw in
            expect(
                try required(raw.get(ChangeLog.key(13))),
                "0000000000000102 00 0162016b 01 0162016b 02 00000000000000b2 0162016b")
            expect(
                try NodeRecord.changes.body(required(raw.get(NodeRecord.changes.key))),
                "0000000000000005 000000000000000d 000000000000002c")
        }
    }

    @Test func anEntryThatIsCutOffIsAGap() throws {
        var log = ChangeLog(LogExtent())
        let names = [try self.logged("a"), try self.logged("b", .fallback(Sample.b))]
        for request in [LogRequest.turn(epoch: 5), .note(names, at: self.wall)] {
            _ = log.write(request, trim: \.lowerBound)
        }
        let value = log.takeEntries()[0].value
        for count in 0..<value.readableBytes {
            let page = LogPage(log.extent, from: 0, bytes: 100) { $0 == 0 ? value.getSlice(at: 0, length: count) : nil }
            #expect(page.next == nil, "\(count)")
        }
        #expect(throws: DecodeError.self) { try LogExtent(decoding: ByteBuffer(repeating: 0, count: 23)) }
    }
}

extension Store {
    @discardableResult
    fileprivate func log(_ request: LogRequest) throws -> LogPage {
        guard case .changes(let page) = try self.commit([.changes(self.tag(), request)])[0] else {
            throw CancellationError()
        }
        return page
    }

    fileprivate func page(from start: UInt64 = 0) throws -> LogPage { try self.log(.read(from: start, bytes: 1 << 20)) }
}
