import GyreBase
import GyreExecutor

/// The result of a trial: a run with the server's default settings that measures a cluster against a target.
package struct TrialReport: Sendable {
    /// The measurements.
    package internal(set) var lines: [String] = []
    /// The targets that were missed.
    package internal(set) var failures: [String] = []

    /// Formats a non-negative number with one decimal place.
    static func text(_ number: Double) -> String {
        let tenths = Int((number * 10).rounded())
        return "\(tenths / 10).\(tenths % 10)"
    }

    static func milliseconds(_ span: TimeSpan) -> String { "\(self.text(span.seconds * 1_000)) ms" }
}

extension RedisCluster {
    /// Starts a cluster whose nodes have the server's default settings, and waits until it grants locks.
    static func withServerDefaults(nodes: Int, isStrict: Bool, seed: UInt64) throws -> RedisCluster {
        var plan = Self.plan(nodes: nodes, collects: false)
        plan.usesServerDefaults = true
        plan.syncMost = .milliseconds(1)
        plan.isStrictRedis = isStrict
        let world = try Self.world(plan, seed: seed)
        // A trial sends too many requests to keep a record of them.
        world.told = nil
        let cluster = RedisCluster(world)
        try world.boot()
        cluster.splitWork(false)
        try cluster.wait(SimWorld.lockDelay)
        if isStrict { try world.awaitStrictness() }
        return cluster
    }
}
