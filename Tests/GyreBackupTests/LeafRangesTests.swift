import Testing

@testable import GyreBackup

@Suite struct LeafRangesTests {
    @Test func emptyLeavesDoNotSplitARange() {
        #expect(LeafRanges().covering([3, 4, 500, 1_023]) == [3..<1_024])
        #expect(LeafRanges().covering([]).isEmpty)
    }

    @Test func aFewSmallObjectsAreListedButManyOrLargeOnesAreSkipped() {
        var ranges = LeafRanges()
        for leaf in 11..<20 { ranges.add(recordBytes: 100, in: leaf) }
        for leaf in 21..<200 { ranges.add(recordBytes: 100, in: leaf) }
        ranges.add(recordBytes: 1 << 20, in: 201)
        #expect(ranges.covering([10, 20, 200, 202]) == [10..<21, 200..<201, 202..<203])
        #expect(ranges.covering([200, 201, 202]) == [200..<203])
    }
}
