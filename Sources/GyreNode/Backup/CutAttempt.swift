import GyreBase
import GyreMessages
import NIOCore

/// One attempt at a cut, on the node that coordinates it.
struct CutAttempt {
    enum Phase {
        /// Members say whether they can take part. No writes are paused.
        case probing
        /// Members delay their disks' replies to writes, and open snapshots of their stores (`CutView`).
        case holding
        /// Members resume, and confirm that they were still holding.
        case releasing
    }

    /// The maximum number of attempts that a node coordinates at a time.
    static let countMax = 4
    /// How long the answers to a probe or a release may take.
    static let timeout = TimeSpan.seconds(2)
    /// How often a probe is sent to members that have not answered it.
    static let probeInterval = TimeSpan.milliseconds(100)

    let number: UInt64
    let target: ReplyTarget
    let ring: CutMessage.RingStamp
    let limitMilliseconds: UInt32
    private(set) var phase = Phase.probing
    private(set) var deadline: Instant
    /// The members that still take part.
    private(set) var members: [NodeID]
    /// The members that have not answered in this phase.
    private(set) var waiting: [NodeID]
    /// The result so far. Its outcome is `taken` until something fails.
    private(set) var report = CutReport(.taken)
    /// When the probe is sent again to the members that have not answered it.
    var probesAt = Instant.start

    init(
        number: UInt64, target: ReplyTarget, ring: CutMessage.RingStamp, limitMilliseconds: UInt32, members: [NodeID],
        absent: [NodeID], at now: Instant
    ) {
        self.number = number
        self.target = target
        self.ring = ring
        self.limitMilliseconds = limitMilliseconds
        self.deadline = now.advanced(by: Self.timeout)
        self.members = members
        self.waiting = members
        self.report.absent = absent
    }

    var hasFailed: Bool { self.report.outcome != .taken }

    /// Whether the phase needs no further answers.
    func isPhaseOver(at now: Instant) -> Bool {
        self.waiting.isEmpty || now >= self.deadline || self.hasFailed && self.phase != .releasing
    }

    /// Records a member's answer. Duplicate and outdated answers are ignored.
    mutating func take(_ message: CutMessage, from node: NodeID) {
        guard self.waiting.contains(node) else { return }
        switch (self.phase, message) {
        case (.probing, .ready): break
        case (.probing, .refused(let refusal)), (.holding, .refused(let refusal)):
            switch refusal {
            case .unavailable: self.markAbsent([node])
            case .busy: self.fail(.busy)
            case .ringChanging: self.fail(.ringChanging)
            }
        case (.holding, .holding(let view, let leastWrites)):
            self.report.views.append(CutReport.View(node: node, number: view))
            self.report.leastWrites = min(self.report.leastWrites, leastWrites)
        case (.releasing, .released(let view, let wasHolding, let pause)):
            guard self.report.views.contains(CutReport.View(node: node, number: view)) else { return }
            self.report.pauseMicroseconds = max(self.report.pauseMicroseconds, pause)
            if !wasHolding { self.markLate([node]) }
        default: return
        }
        self.waiting.removeAll { $0 == node }
    }

    /// Starts the holding phase. A member that has not answered the probe counts as down, so the hold does not wait for
    /// it.
    mutating func beginHolding(at now: Instant) {
        self.markAbsent(self.waiting)
        self.phase = .holding
        self.waiting = self.members
        self.deadline = now.advanced(by: .milliseconds(Int64(self.limitMilliseconds)))
    }

    /// Ends the hold. If all members have answered, this is the moment of the cut.
    mutating func beginReleasing(at now: Now) {
        if !self.hasFailed { self.markLate(self.waiting) }
        self.report.views.sort { $0.node < $1.node }
        self.report.takenMilliseconds = now.wall.milliseconds
        self.phase = .releasing
        self.waiting = self.report.views.map(\.node)
        self.deadline = now.instant.advanced(by: Self.timeout)
    }

    /// Ends the attempt. A member that has not confirmed its hold may have resumed early.
    mutating func end() {
        if self.phase == .releasing, !self.hasFailed { self.markLate(self.waiting) }
        self.report.absent.sort()
        if self.hasFailed { self.report.views = [] }
    }

    private mutating func markAbsent(_ nodes: [NodeID]) {
        self.report.absent += nodes
        self.members.removeAll { nodes.contains($0) }
    }

    /// Fails the attempt because `nodes` are late, unless it has failed already. Only the first cause is recorded,
    /// because one late member makes the holds of the others time out too.
    private mutating func markLate(_ nodes: [NodeID]) {
        guard !nodes.isEmpty, !self.hasFailed else { return }
        self.report.late = nodes.sorted()
        self.fail(.late)
    }

    private mutating func fail(_ outcome: CutReport.Outcome) {
        if !self.hasFailed { self.report.outcome = outcome }
    }
}
