import GyreBase
public import GyreMembership
public import GyreMessages
import NIOCore

/// What a node has learned since startup about whether it may use its stored links.
struct LinkStanding {
    /// How long a restarted node waits to hear whether its region is still linked.
    static let confirmationMost = TimeSpan.seconds(5)

    /// Whether this node has met another member, which could notice if its disk is an old copy. Also true if there is
    /// no other member.
    var hasMetRegion = false
    /// Whether a member has noticed that this node's disk is an old copy.
    var isDiskBehind = false
    /// Whether the startup wait is over: the node has no link, has heard that one works, or can reach no other region.
    var isSettled: Bool
    /// When the node stops waiting for `isSettled`; nil before the first tick.
    var settleBy: Instant?
    /// The addresses that could not be dialed. They are tracked only until `isSettled`.
    var unreachable: Set<String> = []
}

extension MemberRecord {
    /// The name of the label of a node that runs with `--region-links off`.
    public static let linksOffLabel = "links-off"

    var hasLinksOff: Bool { self.labels.contains { $0.name == Self.linksOffLabel } }
}

/// When a node may link, and how its region unlinks itself (docs/internals/regions.md).
extension Node {
    /// Why this node's region is no longer linked; nil if it is linked or never was.
    public var regionRemoval: RemovalCause? { self.regions.removal }

    /// Whether this node runs with `--region-links off`.
    public var hasLinksOff: Bool { self.membership.me.hasLinksOff }

    /// The reason why this node neither opens nor accepts links now; nil if there is none.
    var linkObstacle: String? {
        let name = self.membership.me.name
        if let cause = self.regions.removal {
            // A `gyre region add` in the other region shows this text if its connection is refused before its hello is
            // read.
            return cause == .removed
                ? LinkHello.objection(toRemoved: self.regions.name) : cause.text(for: self.regions.name)
        }
        if let member = self.membership.members.first(where: { $0.state != .removed && $0.hasLinksOff }) {
            return "\(member.name) runs with --region-links off"
        }
        if self.regions.standing.isDiskBehind { return "the disk of \(name) was restored from an older copy" }
        return self.regions.standing.hasMetRegion || self.hasMetRegion
            ? nil : "\(name) has not reached any other node in region \(self.regions.name) since it started"
    }

    private var hasMetRegion: Bool {
        self.membership.hasMet || self.membership.members.allSatisfy { $0.node == self.me || $0.state == .removed }
    }

    /// Whether this node has just started, and may be about to hear that its region was removed.
    var isAwaitingLinks: Bool {
        !self.regions.standing.isSettled && self.now.instant < self.regions.standing.settleBy ?? .distantFuture
    }

    /// Whether writes to `bucket` should wait in the `StartupQueue` until this node has heard that its region is still
    /// linked.
    func awaitsLinks(toWrite bucket: ByteBuffer) -> Bool {
        guard self.startup.phase != .over, self.isAwaitingLinks, !self.regions.isRemoved else { return false }
        return self.buckets.table.properties(of: bucket)?.home?.region == self.regions.name
    }

    /// Notes when the node first meets another member of its region. Called on every tick.
    mutating func continueStanding() {
        let state = self.regions
        if self.startup.count > 0 { self.startup.review() }
        let settleBy = self.now.instant.advanced(by: LinkStanding.confirmationMost)
        if state.standing.settleBy == nil { state.standing.settleBy = settleBy }
        guard !state.standing.hasMetRegion, self.hasMetRegion else { return }
        state.standing.hasMetRegion = true
        state.standing.settleBy = settleBy
        state.secondAt = self.now.instant
    }

    /// Records a failed dial. Once every address of the other regions has failed, the node stops waiting for them, and
    /// accepts writes to the buckets whose home is its region, as during any network partition.
    mutating func noteUnreachable(_ address: PeerAddress) {
        let state = self.regions
        guard self.isAwaitingLinks else { return }
        state.standing.unreachable.insert(address.description)
        let addresses = state.remotes.flatMap { $0.members.map(\.address) + $0.record.seeds }
        if state.standing.unreachable.isSuperset(of: addresses) { state.standing.isSettled = true }
    }

    /// Makes `--region-links off` permanent once all running members have it. In a region of several nodes, at least
    /// two must have it, so a mistake in one node's settings only suspends the links.
    mutating func applyLinksOff() {
        guard self.hasLinksOff, self.regions.own != nil, self.regions.standing.hasMetRegion else { return }
        let members = self.membership.members.filter { $0.state != .removed }
        let running = members.filter { $0.liveness != .dead }
        if running.allSatisfy(\.hasLinksOff), running.count >= min(2, members.count) { self.unlinkOwnRegion(.linksOff) }
    }

    /// Marks this region's own `RegionRecord` as removed, and the members learn this by gossip. The records of the
    /// other regions stay unmarked: if such marks reached a region that is still linked, it would unlink those regions
    /// too.
    mutating func unlinkOwnRegion(_ cause: RemovalCause) {
        guard var own = self.regions.own else { return }
        own.removal = cause
        self.learn([own])
    }
}
