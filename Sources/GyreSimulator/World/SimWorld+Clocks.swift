import GyreBase
import NIOCore

/// News of clocks between nodes.
extension SimWorld {
    /// Puts on its way what a node says of its clocks. It takes as long as any message; but that is drawn apart, so that runs in which clocks
    /// do not matter stay what they were before nodes told each other.
    func sendClocks(_ bytes: ByteBuffer, from index: Int, to target: Int, _ connection: UInt64) {
        guard self.options.plantedBug == nil, self.links.passes(from: index, to: target) else { return }
        let latency = self.drawSeparateLatency(from: index, to: target)
        self.queue.schedule(
            .frame(from: index, to: target, connection: connection, bytes), after: latency)
    }

    /// Puts on its way what is only right in its place: behind all that was sent before, whatever connection that went over, as it is on
    /// a stream of bytes.
    func sendInOrder(_ bytes: ByteBuffer, from index: Int, to target: Int, _ connection: UInt64) {
        guard self.links.passes(from: index, to: target) else { return }
        let latency = self.drawSeparateLatency(from: index, to: target)
        let place = index * self.nodes.count + target
        var time = self.queue.now.advanced(by: latency)
        if self.options.plantedBug != .markersOvertake { time = max(time, self.lastArrivals[place]) }
        self.lastArrivals[place] = time
        self.queue.schedule(.frame(from: index, to: target, connection: connection, bytes), at: time)
    }

    private func drawSeparateLatency(from index: Int, to target: Int) -> TimeSpan {
        let spread = UInt64(self.links.rates.latencySpread.nanoseconds) + 1
        let least = self.links.rates.latencyLeast.nanoseconds + self.links.delay(from: index, to: target).nanoseconds
        return TimeSpan(nanoseconds: least + Int64(self.clockRandom.below(spread)))
    }
}
