import GyreBase
import GyreMessages

extension Node {
    /// The rates at which this node would transfer data during a ring change.
    var transferPace: TransferPace {
        let options = self.options.ringChange
        var pace = TransferPace()
        let percent = UInt64(self.options.pace)
        pace.keysAlone = UInt64(clamping: options.fetchRate) * percent / 100
        pace.keysShared = UInt64(clamping: options.fetchRateOfSeveral) * percent / 100
        pace.bytes = UInt64(clamping: self.options.exchange.bytesPerSecond) * percent / 100
        // Each handover takes one step per tick.
        let ticks = TimeSpan.seconds(1).nanoseconds / max(1, self.options.tickInterval.nanoseconds)
        pace.handoverSteps = UInt64(clamping: ticks * Int64(options.handoversMax))
        pace.pageKeys = UInt64(clamping: options.removeMax)
        return pace
    }
}
