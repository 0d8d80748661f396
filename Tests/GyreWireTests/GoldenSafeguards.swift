import GyreBase
import GyreCausality
import GyreMessages
import GyreWire
import Testing

extension Golden {
    static let clocksOfOthers = PeerMessage.clocks(
        wall: WallTime(milliseconds: 2), hybrid: HybridTime(rawValue: 3),
        others: [ClockReading(node: Self.node, wall: WallTime(milliseconds: 4), ageMilliseconds: 5)])
    static let missedWrite = PeerMessage.repair(.missed(owner: Self.node, partition: 9))

    /// The frames of `FormatVersion.safeguards`.
    static let safeguardFrames: [(String, Frame)] = [
        ("clocks-of-others", .peer(Self.clocksOfOthers)), ("repair-missed", .peer(Self.missedWrite)),
    ]
}

@Test func peersOfFormat16AreSentNeitherClockReadingsNorMissedWrites() {
    let plain = PeerMessage.clocks(wall: WallTime(milliseconds: 2), hybrid: HybridTime(rawValue: 3))
    #expect(Golden.clocksOfOthers.downgraded(to: FormatVersion(rawValue: 16)) == plain)
    #expect(Golden.missedWrite.downgraded(to: FormatVersion(rawValue: 16)) == nil)
    for message in [Golden.clocksOfOthers, Golden.missedWrite] {
        #expect(message.downgraded(to: FormatVersion(rawValue: 17)) == message)
    }
}
