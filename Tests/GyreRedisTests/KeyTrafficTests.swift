import GyreBase
import GyreExecutor
import NIOCore
import Testing

/// `Tests/integration/cluster/test_activity.py` tries every way to a key on real nodes.
@Suite("The sample of the keys that clients ask for")
struct KeyTrafficTests {
    private static func name(_ key: String) throws -> ObjectName {
        try ObjectName(bucket: ByteBuffer(string: "b"), key: ByteBuffer(string: key))
    }

    private static func second(_ number: Int) -> Instant { Instant.start.advanced(by: .seconds(Int64(number))) }

    @Test("counts exactly up to 1,000 requests a second, and forgets them after ten seconds")
    func exact() throws {
        let traffic = KeyTraffic(seed: 1)
        let names = try (0..<4).map { try Self.name("k\($0)") }
        for second in 1...3 {
            for (place, name) in names.enumerated() {
                for turn in 0..<100 * (place + 1) { traffic.note(name, isWrite: turn < 10) }
            }
            traffic.beginSecond(at: Self.second(second))
        }
        let hottest = traffic.hottest(3)
        #expect(hottest.map { String(buffer: $0.key) } == ["k3", "k2", "k1"])
        #expect(hottest.map(\.reads) == [1_170, 870, 570])
        #expect(hottest.allSatisfy { $0.writes == 30 && $0.variance == 0 && String(buffer: $0.bucket) == "b" })
        #expect(traffic.requests == 3_000)
        traffic.beginSecond(at: Self.second(10))
        #expect(traffic.requests == 2_000 && traffic.began == Self.second(1))
        traffic.beginSecond(at: Self.second(12))
        #expect(traffic.requests == 0 && traffic.hottest(3).isEmpty)
    }

    @Test("is right within its own error where a client goes round a few keys", arguments: 1...3 as ClosedRange<UInt64>)
    func round(_ seed: UInt64) throws {
        let traffic = KeyTraffic(seed: seed)
        let names = try ["a", "a", "b", "c"].map(Self.name)
        for second in 1...5 {
            for _ in 0..<10_000 { traffic.note(names, isWrite: false) }
            traffic.beginSecond(at: Self.second(second))
        }
        #expect(traffic.requests == 200_000)
        let hottest = traffic.hottest(10)
        try #require(hottest.count == 3)
        for key in hottest {
            let (truth, error) = (String(buffer: key.key) == "a" ? 100_000.0 : 50_000, key.variance.squareRoot())
            #expect(abs(Double(key.reads) - truth) < 4 * error && error < truth / 20)
        }
    }

    @Test("takes few samples of a burst, fewer of long keys, and about 1,000 a second of a steady load")
    func bounded() throws {
        for (key, burstMost, steadyMost) in [("k", 14_000, 1_100), (String(repeating: "k", count: 4_096), 750, 300)] {
            let (traffic, name) = (KeyTraffic(seed: 1), try Self.name(key))
            for _ in 0..<200_000 { traffic.note(name, isWrite: true) }
            let burst = traffic.sampleCount
            traffic.beginSecond(at: Self.second(1))
            for _ in 0..<200_000 { traffic.note(name, isWrite: true) }
            #expect(burst <= burstMost && traffic.sampleCount - burst <= steadyMost)
            #expect((360_000...440_000).contains(traffic.hottest(1)[0].writes))
        }
    }
}
