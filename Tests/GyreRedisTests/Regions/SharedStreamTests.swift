import GyreBase
import GyreSimulator
import Testing

/// What the readers of a stream see if two regions add entries to it (docs/using/redis.md#late-entries).
struct SharedStreamTests {
    private static let entryCount = 20

    /// The values in a reply that region us has added.
    private static func remoteValues(in reply: String) -> [Substring] {
        reply.split(separator: " ").filter { $0.hasPrefix("us-") }
    }

    /// A stream above 2 KiB is a journal, whose entries the regions replay.
    @Test(arguments: [1, 8_000])
    func onlyAConsumerGroupSeesAllEntriesOfAnotherRegion(firstEntryBytes: Int) throws {
        let regions = try LinkedRegions.linked([3, 3])
        let padding = String(repeating: "x", count: firstEntryBytes)
        try regions.ask(["XADD s * f \(padding)", "XGROUP CREATE s g $"], in: 0)
        try regions.settle()
        var cursor = "0"
        var read: [Substring] = []
        var delivered: [Substring] = []
        for round in 0...Self.entryCount {
            if round < Self.entryCount {
                try regions.ask(["XADD s * f us-\(round)"], in: 1)
            } else {
                try regions.settle()
            }
            // This entry has a higher ID than that of us, which is still on its way.
            let id = try #require(try regions.ask(["XADD s * f eu-\(round)"], in: 0).split(separator: " ").last)
            read += Self.remoteValues(in: try regions.ask(["XREAD STREAMS s \(cursor)"], in: 0))
            cursor = String(id)
            delivered += Self.remoteValues(in: try regions.ask(["XREADGROUP GROUP g c STREAMS s >"], in: 0))
            try regions.wait(.milliseconds(100))
        }
        try regions.settle()
        let all = (0..<Self.entryCount).map { Substring("us-\($0)") }
        #expect(read.count < Self.entryCount / 2)
        // Both regions mark the same entries as late, so the group receives some of them more than once.
        #expect(Set(delivered) == Set(all))
        for region in 0..<2 { #expect(Self.remoteValues(in: try regions.ask(["XRANGE s - +"], in: region)) == all) }
        if firstEntryBytes > 2_048 { #expect(regions.replayCount > 0) }
    }
}
