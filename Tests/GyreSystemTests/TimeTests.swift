import Foundation
import GyreBase
import GyreSystem
import Testing

@Suite struct TimeTests {
    @Test func theWallClockAgreesWithFoundation() {
        let before = UInt64(Date().timeIntervalSince1970 * 1_000)
        let now = WallTime.current.milliseconds
        let after = UInt64(Date().timeIntervalSince1970 * 1_000)
        // Foundation's clock is a floating-point number, which may round to the adjacent millisecond.
        #expect(before - 1 <= now && now <= after + 1)
    }

    @Test(arguments: [
        (0, "1970-01-01T00:00:00", "000"),
        (951_782_400_007, "2000-02-29T00:00:00", "007"),
        (1_797_867_000_999, "2026-12-21T15:30:00", "999"),
        (253_402_300_799_050, "9999-12-31T23:59:59", "050"),
        (253_402_300_800_000, "10000-01-01T00:00:00", "000"),
    ])
    func formatting(milliseconds: UInt64, seconds: String, fraction: String) {
        let time = WallTime(milliseconds: milliseconds)
        #expect(RFC3339.format(time) == seconds + "Z")
        #expect(RFC3339.format(time, precision: .milliseconds) == "\(seconds).\(fraction)Z")
    }

    @Test func theLargestTimeIsStillFormatted() {
        #expect(RFC3339.format(WallTime(milliseconds: .max), precision: .milliseconds).hasSuffix("Z"))
    }

    @Test func randomTimesMatchFoundationAndParseBack() {
        var random = SeededRandom(seed: 3_339)
        for _ in 0..<500 {
            let time = WallTime(milliseconds: UInt64.random(in: 0..<253_402_300_800_000, using: &random))
            let date = Date(timeIntervalSince1970: Double(time.milliseconds / 1_000))
            #expect(RFC3339.format(time) == date.ISO8601Format())
            #expect(RFC3339.parse(RFC3339.format(time, precision: .milliseconds)) == time)
        }
    }

    @Test(arguments: [
        ("2026-12-21T15:30:00Z", 0), ("2026-12-21t15:30:00z", 0), ("2026-12-21 15:30:00Z", 0),
        ("2026-12-21T15:30:00.5Z", 500), ("2026-12-21T15:30:00.123999999Z", 123),
        ("2026-12-21T16:30:00+01", 0), ("2026-12-21T21:00:00+0530", 0), ("2026-12-21T21:00:00.25+05:30", 250),
        ("2026-12-21T15:00:00-00:30", 0), ("2026-12-20T23:30:00-16", 0), ("2026-12-22T14:30:00+23:00", 0),
        ("2026-12-21T15:30:00.123999999999Z", 123),
    ])
    func parsing(text: String, fraction: UInt64) {
        #expect(RFC3339.parse(text) == WallTime(milliseconds: 1_797_867_000_000 + fraction))
    }

    @Test(arguments: [
        "", "2026-12-21", "2026-12-21T15:30Z", "2026-12-21T15:30:00", "2026-12-21T15:30:00Z ", "2026-1-21T15:30:00Z",
        "2026-02-29T00:00:00Z", "2026-13-01T00:00:00Z", "2026-00-01T00:00:00Z", "2026-01-00T00:00:00Z",
        "2026-12-21T24:00:00Z", "2026-12-21T15:60:00Z", "2026-12-21T15:30:60Z", "2026-12-21T15:30:00+24:00",
        "2026-12-21T15:30:00+01:60", "2026-12-21T15:30:00+1", "2026-12-21T15:30:00+01:", "2026-12-21T15:30:0001:00",
        "1969-12-31T23:59:59Z", "1970-01-01T00:00:00+00:01", "0000-01-01T00:00:00Z", "２０２６-12-21T15:30:00Z",
        "2026-12-21T15:30:00.123456789012345678901Z",
    ])
    func invalidTimestampsAreRefused(text: String) {
        #expect(RFC3339.parse(text) == nil)
    }
}
