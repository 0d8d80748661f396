import GyreBase
import GyreNode

/// Clean shutdowns, in the steps that the server takes.
extension SimWorld {
    /// The time after which a node that was told to stop writes its last state, and after which its process ends.
    private static let restDelay = TimeSpan.milliseconds(100)
    static let exitDelay = TimeSpan.milliseconds(200)

    /// Begins the shutdown of a node, if it is running.
    func shutDown(_ index: Int) throws(Violation) {
        let machine = self.nodes[index]
        guard machine.incarnation != nil else { return }
        self.trace?.note("node \(index) shuts down")
        try self.feed(index, .drain)
        self.queue.schedule(.rest(node: index, incarnation: machine.incarnationNumber), after: Self.restDelay)
        self.queue.schedule(.exit(node: index, incarnation: machine.incarnationNumber), after: Self.exitDelay)
    }

    /// Shuts down all members, or some of them, and schedules their starts.
    func shutDownSome() throws(Violation) {
        if self.plan.keepsOrder, self.nodes.contains(where: { $0.incarnation == nil }) { return }
        let order = self.members.map(\.index).shuffled(using: &self.faultRandom)
        let some = 1 + Int(self.faultRandom.below(UInt64(order.count)))
        let count = self.plan.keepsOrder ? 1 : self.faultRandom.chance(1, in: 2) ? order.count : some
        for index in order.prefix(count) {
            try self.shutDown(index)
            let absence = TimeSpan.milliseconds(self.faultRandom.within(1...1_500))
            self.queue.schedule(.start(node: index), after: Self.exitDelay + absence)
        }
    }

    func onExit(_ index: Int, incarnation: UInt64) throws(Violation) {
        guard self.nodes[index].incarnationNumber == incarnation, self.nodes[index].incarnation != nil else { return }
        try self.stop(index, losingPower: false)
        self.mark(.shutDown)
    }
}
