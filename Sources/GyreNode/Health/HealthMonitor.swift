import GyreBase
public import GyreMembership

/// A node's fault, if any, and its reaction to it.
public struct NodeHealth: Hashable, Sendable {
    /// Nil for a healthy node.
    public let fault: HealthFault?
    /// Whether the node asks its clients to use other nodes.
    public let shedsClients: Bool

    public init(fault: HealthFault?, shedsClients: Bool) {
        self.fault = fault
        self.shedsClients = shedsClients
    }
}

/// Tracks the symptoms from which a node judges its own health (docs/internals/membership.md#slow-nodes).
struct HealthMonitor {
    static let reviewInterval = TimeSpan.milliseconds(100)
    /// A gap between two steps that is longer than this means that the process was paused.
    static let pauseLeast = TimeSpan.milliseconds(50)
    /// If the process ran for longer than this between two ticks, it was overloaded.
    private static let busyLeast = TimeSpan.milliseconds(30)
    /// The clock is read once per batch of steps. A gap after a batch of at least this size counts as work, not as a
    /// pause.
    private static let largeBatchSteps = 200
    /// The window, in nanoseconds, over which `pausedTime` and `busyTime` decay. Each is judged as a share of it.
    private static let window: Int64 = 5_000_000_000
    /// If the disk has pending work but completes no write for this long, a separate request checks it.
    private static let diskCheckDelay = TimeSpan.milliseconds(500)
    private static let stallLeast = TimeSpan.seconds(5)
    private static let isolationLeast = TimeSpan.seconds(5)
    private static let slownessLeast = TimeSpan.seconds(10)
    private static let recoveryTime = TimeSpan.seconds(10)
    /// A node waits this long before it sends clients away, so that other nodes have time to report their own faults.
    private static let reactionDelay = TimeSpan.seconds(1)

    private(set) var health = NodeHealth(fault: nil, shedsClients: false)
    var reviewAt = Instant.start
    /// Whether half of the members or more are dead or degraded.
    var isClusterImpaired = false

    private var lastStep: Instant
    private var lastTick: Instant
    /// The steps since the clock last advanced.
    private var batchSteps = 0
    /// The time since the last tick in which no step began. `workedSinceTick` is the part that large batches account
    /// for.
    private var pausedSinceTick: Int64 = 0
    private var workedSinceTick: Int64 = 0
    private var pausedTime: Int64 = 0
    private var busyTime: Int64 = 0

    /// When the disk last completed a write or was idle.
    var diskMovedAt: Instant
    /// Whether the disk has yet to answer the request that checks it.
    var isCheckingDisk = false
    /// The latest time since which R − 1 peers, enough for a read, have each sent this node a message.
    var heardEnoughAt: Instant

    private var slowSince: Instant?
    private var faultSince: Instant?
    private var recoversAt = Instant.start

    init(at now: Instant) {
        self.lastStep = now
        self.lastTick = now
        self.diskMovedAt = now
        self.heardEnoughAt = now
    }

    /// Notes a step of the node. If the process was paused before it, returns the length of the pause.
    @inline(__always)
    mutating func noteStep(at now: Instant) -> TimeSpan? {
        let gap = now.since(self.lastStep)
        let batchSteps = self.batchSteps
        self.lastStep = now
        self.batchSteps = gap.nanoseconds == 0 ? batchSteps + 1 : 1
        guard gap.nanoseconds > Self.pauseLeast.nanoseconds else { return nil }
        self.pausedSinceTick += gap.nanoseconds
        if batchSteps >= Self.largeBatchSteps { self.workedSinceTick += gap.nanoseconds }
        // Replies from the disk and from peers may still be unread, so the pause does not count against them.
        self.diskMovedAt = min(now, self.diskMovedAt.advanced(by: gap))
        self.heardEnoughAt = min(now, self.heardEnoughAt.advanced(by: gap))
        return gap
    }

    /// Counts a further input of the current step as a step of its own.
    mutating func countInput() { self.batchSteps += 1 }

    /// Notes a tick, and returns for how long the process has run since the last one.
    mutating func noteTick(at now: Instant) -> TimeSpan {
        let gap = now.since(self.lastTick).nanoseconds
        let running = max(0, gap - self.pausedSinceTick)
        let lostMilliseconds = min(gap, Self.window) / 1_000_000
        func decayed(_ time: Int64) -> Int64 { time - time * lostMilliseconds / (Self.window / 1_000_000) }
        let paused = self.pausedSinceTick - self.workedSinceTick
        let busy = self.workedSinceTick + (running > Self.busyLeast.nanoseconds ? running : 0)
        self.pausedTime = decayed(self.pausedTime) + min(paused, Self.window)
        self.busyTime = decayed(self.busyTime) + min(busy, Self.window)
        self.pausedSinceTick = 0
        self.workedSinceTick = 0
        self.lastTick = now
        return TimeSpan(nanoseconds: running)
    }

    func needsDiskCheck(at now: Instant) -> Bool {
        !self.isCheckingDisk && now.since(self.diskMovedAt) >= Self.diskCheckDelay
    }

    /// Updates `health`. `report` is the slowness that most peers report about this node.
    mutating func review(report: SlownessReport, at now: Instant) {
        self.slowSince = report.isEmpty ? nil : self.slowSince ?? now
        var fault = self.symptom(report: report, at: now)
        // A node that hears its peers again is needed at once, so isolation has no recovery time.
        if fault != nil, fault != .isolated { self.recoversAt = now.advanced(by: Self.recoveryTime) }
        if fault == nil, now < self.recoversAt { fault = .recovering }
        self.faultSince = fault == nil ? nil : self.faultSince ?? now
        let hasWaited = self.faultSince.map { now.since($0) >= Self.reactionDelay } ?? false
        // Never begin shedding clients during recovery. If many nodes recover together, the last would otherwise begin
        // to.
        let mayShed = fault != .recovering || self.health.shedsClients
        self.health = NodeHealth(
            fault: fault, shedsClients: fault == .isolated || hasWaited && mayShed && !self.isClusterImpaired)
    }

    private func symptom(report: SlownessReport, at now: Instant) -> HealthFault? {
        if now.since(self.heardEnoughAt) >= Self.isolationLeast { return .isolated }
        if self.isCheckingDisk, now.since(self.diskMovedAt) >= Self.stallLeast { return .stalledDisk }
        guard let since = self.slowSince, now.since(since) >= Self.slownessLeast else { return nil }
        if self.pausedTime >= Self.window / 5 { return .pauses }
        // A node that is slow because it has much work is not faulty.
        if self.busyTime >= Self.window / 8 { return nil }
        // Keep the diagnosis. When a network fault or pauses end, peers stop reporting slow reads before slow writes,
        // and slow writes alone would be diagnosed as a slow disk.
        if self.health.fault == .slowNetwork || self.health.fault == .pauses { return self.health.fault }
        return report.contains(.reads) ? .slowNetwork : .slowDisk
    }
}
