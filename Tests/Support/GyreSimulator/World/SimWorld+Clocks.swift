import GyreBase
import NIOCore

/// Sends clock messages, and messages that must stay in order.
extension SimWorld {
    /// Sends a clock message. It has the usual latency, but draws it from a separate random stream, so that clock
    /// messages do not change runs in which clocks are irrelevant.
    func sendClocks(_ bytes: ByteBuffer, from index: Int, to target: Int, _ connection: UInt64) {
        guard self.options.plantedBug == nil, self.links.passes(from: index, to: target) else { return }
        let latency = self.drawSeparateLatency(from: index, to: target)
        self.queue.schedule(
            .frame(from: index, to: target, connection: connection, bytes), after: latency)
    }

    /// Sends a message that must arrive after all earlier messages between the two nodes, as on a byte stream. This
    /// holds even across connections.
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
