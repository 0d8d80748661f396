import GyreBase

/// Worlds whose plan is drawn from the seed.
extension SimWorld {
    /// A world for the mixed or the ordered workload.
    convenience init(options: SimulationOptions) {
        let root = SeededRandom(seed: options.seed)
        var planRandom = root.split("plan")
        var plan = SimulationPlan(options: options, random: &planRandom)
        var replicaRandom = root.split("replicas")
        // With all fault families enabled, only one run in three changes N, because such a change needs periods in
        // which all nodes are up.
        if options.faults.contains(.replicas), options.plantedBug?.isOfReplicas ?? true,
            !options.hasAllFaults || replicaRandom.chance(1, in: 3)
        {
            plan.drawReplicas(options, &replicaRandom)
        }
        var bucketRandom = root.split("buckets")
        // Runs with an injected bug skip the optional workloads, so that their seeds still expose the bug.
        plan.setsBuckets = bucketRandom.chance(1, in: 4) && options.plantedBug == nil
        var listRandom = root.split("listings")
        plan.lists = listRandom.chance(1, in: 4) && options.plantedBug == nil
        var clearRandom = root.split("clears")
        plan.clears =
            clearRandom.chance(1, in: 4) && options.plantedBug == nil || options.plantedBug?.isOfClears ?? false
        // In runs with clears, all deletes must come from a clear.
        if plan.clears { plan.deletePercent = 0 }
        var startRandom = root.split("start")
        if startRandom.chance(1, in: 4), plan.faults == [.membership], options.plantedBug == nil {
            plan.startSpread = .seconds(4)
        }
        var earlyRandom = root.split("early")
        plan.opensEarly = earlyRandom.chance(1, in: 4) && plan.faults.contains(.crash) && options.plantedBug == nil
        if plan.opensEarly, earlyRandom.chance(1, in: 2) { plan.startSpread = .seconds(4) }
        var raceRandom = root.split("races")
        plan.races =
            raceRandom.chance(1, in: 3) && options.plantedBug == nil || options.plantedBug == .digestBeforeGrant
        plan.cachesReads = options.cachesReads
        plan.batchesMessages = options.batchesMessages
        var redisRandom = root.split("redis")
        plan.speaksRedis =
            redisRandom.chance(2, in: 5) && options.plantedBug == nil || options.plantedBug?.isOfRedis ?? false
        var addressRandom = root.split("addresses")
        plan.replacesConnections = addressRandom.chance(1, in: 4) && options.plantedBug == nil
        var orderRandom = root.split("order")
        plan.keepsOrder =
            Set(plan.faults).isSubset(of: [.clock, .crash]) && !plan.opensEarly && orderRandom.chance(1, in: 2)
            && [nil, .dateByOwnClock].contains(options.plantedBug)
        var accessRandom = root.split("access")
        plan.managesUsers =
            accessRandom.chance(1, in: 4) && options.plantedBug == nil || options.plantedBug?.isOfAccess ?? false
        var upgradeRandom = root.split("upgrade")
        if options.workload == .mixed, options.drawsUpgrade(&upgradeRandom) {
            plan.drawUpgrade(options, &upgradeRandom)
            if upgradeRandom.chance(1, in: 2) { plan.speaksRedis = true }
            plan.startsWithoutID = upgradeRandom.chance(1, in: 3)
            // Clients use such a cluster while its nodes are still being started.
            if plan.startsWithoutID { plan.opensEarly = true }
        }
        var modeRandom = root.split("modes")
        plan.drawRedisMode(for: options.plantedBug, &modeRandom)
        var queryRandom = root.split("queries")
        if options.workload == .ordered { plan.drawQueries(for: options.plantedBug, &queryRandom) }
        let keys = (0..<plan.keyCount).map { plan.queries ? "g\($0 % 3)/k\($0)" : "k\($0)" }
        self.init(options: options, plan: plan, keys: keys, bucketRandom: bucketRandom)
    }

    /// A world for the strict workload.
    convenience init(strict options: SimulationOptions) {
        let bucketRandom = SeededRandom(seed: options.seed).split("buckets")
        self.init(options: options, plan: SimulationPlan(strict: options), keys: [], bucketRandom: bucketRandom)
    }
}
