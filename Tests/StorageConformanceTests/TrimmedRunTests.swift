import GyreBase
import GyreCausality
import GyreStorage
import NIOCore
import TestSize
import Testing

@testable import GyreLevelDB

/// LevelDB removes the runs that a large journal has dropped, and reads the same as the engine in memory.
struct TrimmedRunTests {
    /// The mark of a journal that has grown to this length.
    private static func mark(at length: UInt64) throws -> JournalMark {
        var bytes = ByteBuffer()
        bytes.writeMultipleIntegers(7 as UInt64, 8 as UInt64, UInt32(clamping: length))
        if length >= UInt32.max { bytes.writeInteger(length) }
        var reader = ByteReader(bytes)
        return try JournalMark(decoding: &reader)
    }

    private static func put(_ counter: UInt64, bytes: Int, after mark: JournalMark, start: JournalMark) -> Version {
        var hash = Collection(.hash)
        hash.put(ByteBuffer(string: "f"), ByteBuffer(repeating: UInt8(truncatingIfNeeded: counter), count: bytes))
        let trim = JournalTrim(window: JournalWindow(start: start, liveBytes: bytes), pieceBytes: 1_000)
        return Version(
            dot: Dot(node: Sample.a, counter: counter), time: HybridTime(rawValue: counter), expiry: nil,
            metadata: Collection.Kind.hash.metadata.appending(to: mark).trimming(trim), value: hash.encoded)
    }

    /// The journal begins shortly before 4 GiB, where marks and the keys of runs become longer.
    @Test(
        arguments: [EngineKind.levelDB, .valueFiles, .longWrites], TestSize.choose(short: UInt64(0)..<1, long: 0..<6))
    func coordinatorAndReplicaAgreeWithTheEngineInMemory(kind: EngineKind, seed: UInt64) throws {
        var random = SeededRandom(seed: seed)
        let twin = try Store(.memory)
        let store = try Store(kind)
        let replica = try Store(kind)
        let name = try Sample.name("h")
        let origin = try Self.mark(at: (1 << 32) - 100_000)
        let first = try #require(Self.put(1, bytes: 3_000, after: origin, start: origin).entry(after: origin))
        for one in [twin, store, replica] {
            _ = try one.merge(name, Siblings(context: VersionVector([first.dot]), sorted: [first]).encoded)
        }
        var marks = [origin, try #require(first.journal)]
        var start = 0
        var behindCount = 0
        for round in 0..<40 {
            var requests: [StorageRequest] = []
            var outcomes: [StorageOutcome] = []
            for _ in 0...random.below(5) {
                start = min(marks.count - 1, start + (marks.count - start > 12 ? Int(random.below(14)) : 0))
                let bytes = [10, 10, 700, 700, 3_000, 20_000][Int(random.below(6))]
                let put = Self.put(
                    UInt64(marks.count), bytes: bytes, after: marks[marks.count - 1], start: marks[start])
                requests.append(.update(store.tag(), name, .put(put, seen: .overwrite, ifAbsent: false)))
                outcomes += try twin.commit(requests.suffix(1))
                marks.append(try #require(try twin.siblings(name)?.versions.first?.journal))
            }
            #expect(try store.commit(requests).map(\.facts) == outcomes.map(\.facts))
            if round % 16 == 0 { try store.reopen() }
            let reads = ([ReadDepth.record] + marks.suffix(16).map { .tail(after: $0) }).map {
                StorageRequest.read(store.tag(), name, $0)
            }
            #expect(try store.commit(reads).map(\.facts) == twin.commit(reads).map(\.facts))
            var paged = ByteBuffer()
            while marks[start].length + paged.readableBytes < marks[marks.count - 1].length {
                let page = origin.page(at: marks[start].length + paged.readableBytes)
                guard case .record(let record, _) = try store.commit([.read(store.tag(), name, .tail(after: page))])[0],
                    let bytes = Siblings.largeJournal(in: record)?.value, bytes.readableBytes > 0
                else { break }
                paged.writeImmutableBuffer(bytes)
            }
            #expect(try paged == twin.siblings(name)?.versions.first?.value)
            let runs = try store.engine?.runs(of: name, from: 0, to: .max) ?? []
            #expect(runs.allSatisfy { $0.end > marks[start].length })

            // The replica misses whole rounds, and so sometimes the entries before the new start.
            guard round % 8 > 3 || round == 39 else { continue }
            var tails: [StorageRequest] = []
            for case .updated(let record, _, _, _) in outcomes {
                tails.append(.merge(store.tag(), name, record: record))
            }
            if case .behind = try replica.commit(tails).last?.refusal, let all = try twin.siblings(name) {
                behindCount += 1
                _ = try replica.merge(name, all.encoded)
            }
            #expect(try replica.read(name).facts == twin.read(name).facts)
        }
        #expect(behindCount > 0 && marks[start].length > 1 << 32)
        _ = try store.delete(name, .overwrite)
        #expect(try store.engine?.runs(of: name, from: 0, to: .max).count == 0)
    }

    @Test func theKeyOfARunBeyondFourGibibytesIsFrozen() throws {
        let key = StorageKey.run(of: try Sample.name("apple"), end: 0x1_0000_0005)
        #expect(
            key.readableBytesView.map { hexadecimal(UInt64($0)).suffix(2) }.joined()
                == "0600053f91eb67a490d6520563617274736170706c65ffffffff0000000100000005")
    }

    @Test func aStartThatMovesBackIsRefused() throws {
        let store = try Store(.memory)
        let name = try Sample.name("h")
        var marks = [JournalMark.start]
        func append(start: Int) throws -> StorageOutcome {
            let put = Self.put(UInt64(marks.count), bytes: 10, after: marks[marks.count - 1], start: marks[start])
            let outcome = try store.commit([.update(store.tag(), name, .put(put, seen: .overwrite, ifAbsent: false))])[
                0]
            marks.append(try #require(try store.siblings(name)?.versions.first?.journal))
            return outcome
        }
        for start in [0, 0, 2] { #expect(try append(start: start).isUpdated) }
        #expect(try append(start: 1).refusal == .journalChanged)
    }
}
