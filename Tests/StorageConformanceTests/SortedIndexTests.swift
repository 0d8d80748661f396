import GyreBase
import GyreCausality
import GyreStorage
import GyreSystem
import NIOCore
import Testing

@Suite("The sorted index, on both engines")
struct SortedIndexTests {
    private static let bucket = "b@ordered"

    private static func page(of store: Store, prefix: String, isReversed: Bool, countMax: Int) throws -> IndexPage? {
        let range = IndexRange(
            keysOf: ByteBuffer(string: Self.bucket), prefix: ByteBuffer(string: prefix), from: ByteBuffer(), to: nil,
            isReversed: isReversed)
        guard case .indexed(let page) = try store.commit([.index(store.tag(), range, countMax: countMax)])[0] else {
            return nil
        }
        return page
    }

    @Test(arguments: EngineKind.allCases)
    func exactlyTheLiveRecordsHaveEntries(_ kind: EngineKind) throws {
        let store = try Store(kind)
        var random = SeededRandom(seed: 7)
        var sizes: [String: Int] = [:]
        // The entries of these buckets lie on both sides of the tested ones.
        for bucket in ["a@ordered", "c@ordered", "b"] {
            _ = try store.put(Sample.name("g1/1", bucket: bucket), Sample.version(1))
        }
        for counter in UInt64(2)..<200 {
            let key = "g\(random.below(3))/\(random.below(12))"
            let name = try Sample.name(key, bucket: Self.bucket)
            let value = String(repeating: "v", count: 1 << Int(random.below(14)))
            switch random.below(5) {
            case 0:
                _ = try store.delete(name, .overwrite)
                sizes[key] = nil
            case 1:
                guard case .digest(let digest) = try store.commit([.read(store.tag(), name, .digest)])[0] else { break }
                _ = try store.commit([.remove(store.tag(), [(name, digest)])])
                sizes[key] = nil
            case 2:
                _ = try store.merge(name, Sample.record(Sample.version(counter, value, node: Sample.b)))
                sizes[key] = value.count
            default:
                _ = try store.put(name, Sample.version(counter, value))
                sizes[key] = value.count
            }
            if counter == 100 { try store.reopen() }
            let prefix = ["", "g1/", "g2/1"][Int(random.below(3))]
            let isReversed = random.chance(1, in: 2)
            let countMax = 1 + Int(random.below(20))
            let keys = sizes.keys.filter { $0.hasPrefix(prefix) }.sorted { isReversed ? $0 > $1 : $0 < $1 }
            let page = try #require(
                try Self.page(of: store, prefix: prefix, isReversed: isReversed, countMax: countMax))
            try #require(page.entries.map { String(buffer: $0.position) } == Array(keys.prefix(countMax)))
            #expect(page.isCutOff == (keys.count > countMax))
            #expect(zip(page.entries, keys).allSatisfy { 1 << Int($0.sizeClass) >= sizes[$1] ?? .max })
            for (entry, key) in zip(page.entries, keys) {
                let read = try store.commit([.read(store.tag(), Sample.name(key, bucket: Self.bucket), .record)])[0]
                guard case .record(let record, _) = read else { throw StorageFailure("\(key) has no record") }
                #expect(entry.record == (record.readableBytes <= IndexEntry.recordBytesMax ? record : nil))
            }
        }
    }

    @Test(arguments: EngineKind.allCases)
    func theEntriesOfTermsFollowTheStoredVersions(_ kind: EngineKind) throws {
        let store = try Store(kind)
        let index = try IndexName("n_int".utf8)
        let range = IndexRange(
            bucket: ByteBuffer(string: "carts"), termIndex: index, lower: ByteBuffer(), upper: nil, isReversed: false)
        var random = SeededRandom(seed: 8)
        var expected: [String: Set<Int64>] = [:]
        for counter in UInt64(1)..<150 {
            let key = "k\(random.below(6))"
            let name = try Sample.name(key)
            let numbers = (0..<random.below(3)).map { _ in [.min, -1, 0, 1, 256, Int64.max][Int(random.below(6))] }
            var terms = IndexTerms()
            for number in numbers { try terms.add(ByteBuffer(string: String(number)), to: index) }
            let plain = Sample.version(counter, String(repeating: "v", count: 1 << Int(random.below(14))))
            let metadata = try VersionMetadata(contentType: ByteBuffer(), fields: terms.fields)
            let version = plain.with(metadata: metadata, value: plain.value)
            switch random.below(4) {
            case 0:
                _ = try store.delete(name, .overwrite)
                expected[key] = nil
            case 1:
                _ = try store.put(name, version, .blind)
                expected[key, default: []].formUnion(numbers)
            case 2:
                _ = try store.merge(name, Sample.record(version))
                expected[key] = Set(numbers)
            default:
                _ = try store.put(name, version)
                expected[key] = Set(numbers)
            }
            if counter % 50 == 0 { try store.reopen() }
            guard case .indexed(let page) = try store.commit([.index(store.tag(), range, countMax: 1_000)])[0] else {
                Issue.record("the scan failed")
                return
            }
            let found = page.entries.compactMap { range.parts(of: $0.position) }
            let pairs = expected.flatMap { key, numbers in numbers.map { ($0, key) } }.sorted { $0 < $1 }
            try #require(
                found.map { "\(String(buffer: $0.term)) \(String(buffer: $0.key))" } == pairs.map { "\($0) \($1)" })
        }
    }

    @Test(arguments: EngineKind.allCases)
    func aHintHasNoEntry(_ kind: EngineKind) throws {
        let store = try Store(kind)
        let name = try Sample.name("g/1", bucket: Self.bucket)
        let record = Sample.record(Sample.version(1))
        _ = try store.commit([.hint(store.tag(), .keep(target: Sample.b, name, record: record, at: .current))])
        #expect(try Self.page(of: store, prefix: "", isReversed: false, countMax: 10)?.entries == [])
    }
}
