import GyreBase
import GyreMessages
import GyreSimulator
import NIOCore
import Testing

@Suite("Removing a region")
struct RegionRemovalTests {
    /// The removed region hears of it first, and meets the third before that has heard.
    @Test func theOthersStayLinkedAndShareItsWrites() throws {
        let regions = try LinkedRegions.linked([1, 1, 1])
        try regions.sever(1)
        try regions.ask(["SET last ap"], in: 2)
        try regions.wait(.seconds(1))
        #expect(try regions.ask(RegionChange(region: "ap", seeds: []).request, in: 0) == .inquired(ByteBuffer()))
        try regions.wait(.seconds(1))
        try regions.sever(0)
        regions.cut(nil)
        #expect(try regions.ask(.regionBarrier, in: 0) == .inquired(ByteBuffer()))
        #expect((0..<3).map { regions.links(of: $0).map(\.region) } == [["us"], ["eu"], []])
        try regions.expect(["GET last"], "$2 ap")
    }
}
