import GyreBase
import GyreMessages
import GyreNode

extension SimulationPlan {
    /// The settings of a node. Random runs use small limits and short intervals, so that even a short run hits the
    /// limits and fires the timers.
    func nodeOptions(quorum: Quorum) -> NodeOptions {
        var options = NodeOptions(quorum: quorum, cluster: "simulated")
        // A run covers available mode only if it has nodes that can be fallbacks.
        if !self.isStrictRedis, self.nodeCount > quorum.replicas { options.isRedisStrict = false }
        options.replaceAfter = self.replaceAfter ?? options.replaceAfter
        guard !self.usesServerDefaults else { return options }
        options.refusesWeakWrites = self.refusesWeakWrites
        options.partitionCount = self.partitionCount
        options.leaseBlock = self.leaseBlock
        options.isSloppy = self.isSloppy
        options.regions = self.regions
        options.wholeBytesMax = 128
        options.strictCollectionLimits = self.collectionLimits
        options.exchange.interval = self.exchangeInterval
        options.exchange.hasRounds = self.comparesInRounds
        options.exchange.comparesMissedWrites = self.comparesMissedWrites
        options.exchange.batchMax = 4
        options.trees.scanCountMax = 4
        options.trees.logBytesMax = 16 << 10
        options.trees.scrubPeriod = .seconds(60)
        options.ringChange = self.ringChange
        options.ringChange.removeMax = 3
        options.deletion = self.deletion
        if self.deliversHintsSlowly {
            options.handoff.hintsPerSecondMin = 4
            options.handoff.drainSpan = .seconds(10)
        }
        if !self.collects { options.deletion.retryInterval = .seconds(1_000_000) }
        return options
    }
}
