import GyreBase
import GyreCausality
import GyreMessages
import GyreWire

extension Golden {
    static let clocksOfOthers = PeerMessage.clocks(
        wall: WallTime(milliseconds: 2), hybrid: HybridTime(rawValue: 3),
        others: [ClockReading(node: Self.node, wall: WallTime(milliseconds: 4), ageMilliseconds: 5)])
    static let missedWrite = PeerMessage.repair(.missed(owner: Self.node, partition: 9))

    /// The frames that guard against data loss from wrong clocks and refused hints.
    static let safeguardFrames: [(String, Frame)] = [
        ("clocks-of-others", .peer(Self.clocksOfOthers)), ("repair-missed", .peer(Self.missedWrite)),
    ]
}
