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
