import GyreAdmin
import GyreBase
package import GyreMessages
import NIOCore

extension GyreClient {
    /// Waits until every region has all writes that any region acknowledged before the call. All nodes of all regions
    /// must be up.
    ///
    /// - Throws: `GyreError`. Its code is `timeout` if the regions do not catch up in time.
    public func waitForRegions(timeout: Duration = .seconds(60)) async throws(GyreError) {
        let deadline = ContinuousClock.now + timeout
        repeat {
            do {
                try await self.ask(RegionBarrier(), timeout: min(.seconds(60), deadline - .now))
                return
            } catch {
                // The client also closes the connection to a node that is too busy to answer a probe.
                guard error.code == .timeout || error.code == .connectionLost else { throw error }
            }
            // A cancellation can be ignored here, because it also makes the next request fail at once.
            try? await Task.sleep(for: .milliseconds(100))
        } while deadline - .now > .milliseconds(500)
        throw GyreError(
            .timeout,
            "timed out waiting for the regions to catch up: replication is still in progress, or a node is down",
            try: "run 'gyre region list' and 'gyre status' in each region")
    }

    /// Adds or removes a region. The conflict check before two regions are first linked can take longer than `timeout`.
    /// The check then continues on the node that was asked, so the request is repeated at that node until `limit` has
    /// passed.
    package func changeRegions(_ change: RegionChange, timeout: Duration, limit: Duration) async throws(GyreError) {
        let end = ContinuousClock.now + limit
        var node: NodeID?
        while true {
            do {
                if let node {
                    try await self.ask(change, of: node, until: .now() + self.amount(timeout))
                } else {
                    try await self.ask(change, timeout: timeout)
                }
                return
            } catch { guard error.code == .timeout, ContinuousClock.now < end else { throw error } }
            if node == nil { node = try await self.freshReport(until: .now() + self.amount(timeout)).me }
        }
    }

    /// Sets the home region of a bucket, which is the only region that may write to it. While the home moves, no region
    /// accepts writes until the new home has received the writes of the old one.
    ///
    /// - Parameters:
    ///   - bucket: the bucket whose home is set.
    ///   - region: the new home; nil to let all regions write.
    ///   - force: moves the home immediately, as when the old home is lost. The old home accepts writes until it learns
    ///     of the move.
    ///   - timeout: how long to wait for the move to complete.
    /// - Throws: `GyreError`.
    @discardableResult
    public func setHome(of bucket: String, to region: String?, force: Bool = false, timeout: Duration = .seconds(60))
        async throws(GyreError) -> Bucket
    {
        if let reason = region.flatMap(RegionRecord.objection) { throw GyreError(.badRequest, reason) }
        let (deadline, before) = (ContinuousClock.now + timeout, try await self.bucket(bucket))
        // Let the regions catch up first, while the old home still accepts writes.
        if !force, let region, let home = before.home, home != region {
            do { try await self.waitForRegions(timeout: timeout) } catch {
                throw error.code == .timeout ? Self.unmoved(bucket, from: home) : error
            }
        }
        let change = BucketChange.home(region.map { BucketHome($0, isMoving: !force) })
        var now = try Self.bucket(in: await self.ask(BucketQuestion.set(Self.bucketName(bucket), [change])))
        while now.isHomeMoving || now.home != region {
            guard ContinuousClock.now < deadline else {
                throw GyreError(
                    .timeout,
                    "the bucket's home region has not moved yet; the move completes when all "
                        + "nodes of all regions are up",
                    mayHaveHappened: true)
            }
            try? await Task.sleep(for: .milliseconds(100))
            do throws(GyreError) { now = try await self.bucket(bucket) } catch {
                throw error.after(
                    "the change of the home region was accepted and continues in the background",
                    remedy: "check the bucket's properties when the nodes are reachable")
            }
        }
        return now
    }

    private static func unmoved(_ bucket: String, from home: String) -> GyreError {
        let advice =
            "wait until all nodes of all regions are up. If \(home) is down and the new home does not need its latest writes"
        var error = GyreError(
            .timeout, "the home of bucket \(bucket) is still \(home), because the regions have not caught up in time",
            try: "\(advice), force the move")
        error.commandHint = "\(advice), add --force"
        return error
    }
}
