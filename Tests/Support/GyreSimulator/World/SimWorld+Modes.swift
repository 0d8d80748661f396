import GyreBase
import GyreMessages
import GyreNode

/// An operator switches Redis database 0 between strict mode and available mode.
extension SimWorld {
    /// Sets a random mode through a random node, and schedules the next switch.
    func onModeSwitch() throws(Violation) {
        guard self.isServing else { return }
        self.queue.schedule(.modeSwitch, after: .milliseconds(self.modeRandom.within(50...6_000)))
        let running = self.members.filter { $0.incarnation != nil }
        guard let machine = running.randomElement(using: &self.modeRandom) else { return }
        try self.setSloppy(self.modeRandom.chance(1, in: 2), at: machine.index)
        self.mark(.modeSwitched)
    }

    /// Does what `gyre bucket set redis sloppy=…` does.
    func setSloppy(_ isSloppy: Bool, at index: Int) throws(Violation) {
        let address = ReplyAddress(connection: Self.operatorConnection, request: 0)
        let request = ClientRequest.admin(.bucketSet(BucketName.redisDatabases[0], [.sloppy(isSloppy)]))
        try self.feed(index, .client(address, request, timeout: Self.requestTimeout))
    }
}
