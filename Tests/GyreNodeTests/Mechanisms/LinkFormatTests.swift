import GyreBase
import GyreMessages
import Testing

@testable import GyreNode

@Suite struct LinkFormatTests {
    @Test(
        arguments: [
            (30, 29, nil), (29, 28, nil), (29, 27, "region us has not finished its upgrade to 0.26.0"),
            (31, 31, "the link requires format 31"),
        ] as [(UInt64, UInt64, String?)])
    func aLinkNeedsAFormatThatBothRegionsSupport(format: UInt64, disk: UInt64, refusal: String?) {
        func hello(_ region: UInt64, _ name: String, format: UInt64, disk: UInt64) -> LinkHello {
            LinkHello(
                node: NodeID(rawValue: region), region: region,
                table: [RegionRecord(name: region, region: name, seeds: [])],
                invites: "", partitions: 16, format: format,
                diskFormat: disk, access: "", incarnations: [], tieBreaker: 1)
        }
        let conflict = hello(1, "eu", format: 30, disk: 29).formatConflict(
            with: hello(2, "us", format: format, disk: disk))
        #expect(refusal.map { conflict?.hasPrefix($0) ?? false } ?? (conflict == nil))
    }
}
