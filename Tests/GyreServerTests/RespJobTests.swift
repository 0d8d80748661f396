import GyreBase
import GyreCausality
import GyreMessages
import GyreWire
import NIOCore
import Testing

@testable import GyreServer

@Suite("A Redis command of many parts")
struct RespJobTests {
    private static let mebibyte = 1 << 20

    @Test("has few values on their way at once while they may be long, and more while they are short")
    func partsAreBounded() throws {
        func run(_ size: @escaping (Int) -> Int) -> (most: Int, asked: Int, answer: RespAnswer?) {
            var waiting: [Int] = []
            var (most, asked) = (0, 0)
            var answer: RespAnswer?
            let job = RespJob(
                count: 1_000, bytesMax: 32 * Self.mebibyte, combine: { .array($0) },
                plan: { part in
                    .ask(.admin(.status)) { _, _ in .answer(.bulk(ByteBuffer(repeating: 1, count: size(part)))) }
                })
            job.begin(
                on: nil,
                ask: { _, part in
                    waiting.append(part)
                    asked += 1
                    most = max(most, waiting.count)
                }, done: { answer = $0 })
            let now = WallTime(milliseconds: 0)
            while !waiting.isEmpty { job.take(.failed(.timeout), part: waiting.removeFirst(), at: now) }
            return (most, asked, answer)
        }
        let long = run { _ in 8 * Self.mebibyte }
        #expect(long.most <= 8 && long.asked <= 12)
        #expect(long.answer == .error("TOOLARGE the values have more than 33554432 bytes; use GET"))
        let short = run { _ in 100 }
        #expect(short.most == 128 && short.asked == 1_000)
        guard case .array(let all) = short.answer else { return #expect(Bool(false)) }
        #expect(all.count == 1_000)
        // Long ones among short ones: what is on its way when the first shows is the most there can be.
        let mixed = run { $0 % 100 == 99 ? Self.mebibyte : 100 }
        #expect(mixed.most <= 128 && mixed.asked == 1_000)
    }
}

@Test func aListThatWasEmptyWithinAStepWakesThoseWhoWait() throws {
    let (now, job) = (WallTime(milliseconds: 0), ByteBuffer(string: "job"))
    let name = try ObjectName(bucket: job, key: job)
    var list = Collection(.list)
    list.put(Collection.placeKey(0, mark: 1), job)
    var siblings = Siblings()
    let dot = Dot(node: NodeID(rawValue: 1), counter: 1)
    siblings.put(
        Version(dot: dot, time: .zero, expiry: nil, metadata: list.kind.metadata, value: list.encoded), seen: .blind)
    var cell = try #require(RespCell(.found(record: siblings.encoded), at: now))
    #expect(RespAction.pop(2, isFront: true, from: &cell) == [job])
    RespAction.push([job], isFront: false, to: &cell)
    if case .filled = cell.news(name) {} else { Issue.record("nobody is told") }
}
