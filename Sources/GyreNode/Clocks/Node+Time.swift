public import GyreBase
import GyreCausality
import GyreMessages
public import NIOCore

/// Decides what a node may do with the cluster time, depending on how many clocks confirm it
/// (docs/internals/causality.md).
///
/// An expired value is hidden from reads, and the next write replaces it. A wrong clock therefore destroys data as soon
/// as it is used to check a TTL.
extension Node {
    /// How long after startup a node delays time-dependent requests while it waits for its peers' clock reports.
    static let clockLearningPeriod = TimeSpan.seconds(1)

    /// Converts the local time `now` to cluster time.
    public mutating func clusterTime(at now: Now) -> WallTime { self.clocks.cluster.corrected(now).wall }

    /// The time up to which expired data may be removed from disk, given the local time `now`.
    public mutating func removalTime(at now: Now) -> WallTime {
        self.removalTime(inCluster: self.clocks.cluster.corrected(now))
    }

    /// The earliest of the current times of this cluster and of all linked regions. While any of them is unknown, the
    /// result is zero, so nothing is removed.
    func removalTime(inCluster now: Now) -> WallTime {
        guard self.clocks.cluster.agreement == .confirmed else { return WallTime(milliseconds: 0) }
        var earliest = now.wall
        for region in self.regions.remotes {
            guard let origin = region.clockOrigin else { return WallTime(milliseconds: 0) }
            earliest = min(earliest, ClusterClock.wall(origin, at: now))
        }
        return earliest
    }

    /// Whether requests that depend on the time are refused.
    public var isTimeDisputed: Bool {
        if case .disputed = self.clocks.cluster.agreement { true } else { false }
    }

    /// Whether the node has only just started, and its peers have yet to confirm the time.
    func isLearningTime(at instant: Instant) -> Bool {
        instant < self.clocks.learnsUntil && self.clocks.cluster.agreement == .unconfirmed
    }

    /// Delays a request until the cluster time is confirmed, and returns whether it did. This matters only for small
    /// quorums. A request that has reached a majority already has their clocks, because peers report them first.
    mutating func waitsForTime(_ request: ClientRequest, _ target: ReplyTarget, deadline: Instant) -> Bool {
        guard self.isLearningTime(at: self.now.instant), self.early.count < EarlyRequest.countMax else { return false }
        if case .write(let write) = request, !self.setsExpiry(write) { return false }
        self.early.append(
            EarlyRequest(target: target, request: request, trace: self.traces.incoming, deadline: deadline))
        return true
    }

    /// The default TTL of a bucket, in milliseconds.
    public mutating func defaultTTL(in bucket: ByteBuffer) -> UInt64? {
        self.buckets.table.properties(of: bucket)?.timeToLiveMilliseconds
    }

    /// Whether the value that a write stores expires, by its own TTL or by that of its bucket.
    mutating func setsExpiry(_ write: WriteRequest) -> Bool {
        guard case .put(let put) = write, !put.metadata.isEnding else { return false }
        let standard = self.defaultTTL(in: put.name.bucket)
        return (put.timeToLiveMilliseconds ?? standard ?? PutRequest.forever) != PutRequest.forever
    }

    /// Whether the visible content of a record depends on the time. Versions with `isEnded`, such as end marks, are
    /// hidden at any time, so they do not count.
    static func dependsOnTime(_ record: ByteBuffer) -> Bool {
        // A record that cannot be decoded is reported as corrupt by the caller.
        guard let siblings = try? Siblings(encoded: record) else { return false }
        return siblings.versions.contains { $0.expiry != nil && !$0.isEnded }
    }

    /// Tells the operator when the node begins or ceases to refuse requests because of the clocks.
    mutating func reportTimeDispute() {
        guard self.isTimeDisputed != self.clocks.isDisputeReported else { return }
        self.clocks.isDisputeReported.toggle()
        self.event(.clocksDisagree(self.clocks.isDisputeReported))
    }

    mutating func clockStatus() -> NodeStatus.Clock {
        var clock = NodeStatus.Clock()
        clock.clusterTime = self.clusterTime(at: self.now)
        clock.aheadMilliseconds = Int64(self.clocks.cluster.localDifference)
        if case .disputed(let milliseconds) = self.clocks.cluster.agreement {
            clock.disputeMilliseconds = UInt64(milliseconds)
        }
        return clock
    }
}
