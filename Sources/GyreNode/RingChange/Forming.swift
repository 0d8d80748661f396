import GyreBase
public import GyreMembership
import GyreMessages
import GyreRing
import NIOCore

/// A request that arrived before the cluster's first ring was committed.
struct EarlyRequest {
    /// The maximum number of requests that wait for the cluster to form. No byte limit is needed here, because the
    /// listener that received a request limits the memory of its values.
    static let countMax = 1_024

    let target: ReplyTarget
    let request: ClientRequest
    let trace: TraceContext?
    /// When the request fails if it is still waiting. This is shortly before its client times out.
    let deadline: Instant
}

/// Formation of a new cluster (docs/internals/ring.md#forming-a-cluster).
///
/// Until the founders agree, ownership changes as nodes meet, and no data moves with it. A write accepted in that
/// period might not be found by a later read. Clients therefore wait until the first ring is committed. By then every
/// founder has the cluster ID.
extension Node {
    /// Whether the first ring is committed. From then on, ownership moves only through ring changes.
    public var isFormed: Bool { self.ringChange.state.version > 0 }

    /// The seeds that the founding of a cluster waits for; empty once the node has a ring.
    public var awaitedSeeds: [PeerAddress] {
        guard !self.isFormed else { return [] }
        let living = self.membership.livingNodes
        if !self.membership.includesRequiredSeeds(living) { return self.membership.missingSeeds(among: living) }
        let founders = self.initialMembers.map(\.node) + [self.me]
        return self.membership.includesRequiredSeeds(founders) ? [] : self.membership.missingSeeds(among: founders)
    }

    /// Whether all founders know the proposed first ring, so that no founder can be added.
    var isFormationAgreed: Bool {
        self.ringChange.state.version == 0 && self.ringChange.progress.hasReached(.knows)
    }

    /// The members that would own partitions if the cluster formed now. Members that await the operator's approval are
    /// excluded.
    var formingOwners: [RingMember] {
        RingPlaces.owners(of: self.membership.members.filter { !$0.isHeld }).map { member in
            RingMember(
                node: member.record.node, place: member.place, weight: member.record.weight, zone: member.record.zone)
        }
    }

    /// The founders: `formingOwners` without the dead members, provided that a majority is alive. Only one side of a
    /// network partition can have that majority.
    var initialMembers: [RingMember] {
        let all = self.formingOwners
        let living = all.filter { member in
            member.node == self.me || self.membership.record(of: member.node)?.liveness != .dead
        }
        return living.count * 2 > all.count ? living : all
    }

    /// Confirms this node as the cluster's only founder, if it may found a cluster and knows no other member.
    mutating func confirmAlone() {
        guard self.ringChange.state.version == 0, !self.ringChange.isConfirmed,
            self.options.membership.formsCluster, self.membership.me.replaces == nil, self.identity.mayFound,
            self.membership.includesRequiredSeeds([self.me]), self.membership.me.state.ownsRanges,
            self.membership.members.allSatisfy({ $0.node == self.me || $0.state == .removed })
        else { return }
        self.ringChange.isConfirmed = true
    }

    /// Whether this node, which has no ring, may form one with another node that has none either.
    ///
    /// A node that lost its disk may not, unless the loss happened during formation: it belongs to an existing ring,
    /// and a new ring would treat its empty replicas as complete. A node that is configured not to form a cluster may
    /// only join a proposal that includes it.
    func mayForm(with theirs: RingState) -> Bool {
        if !self.identity.mayFound { return self.clusterID != nil && theirs.nextClusterID == self.clusterID }
        if !self.options.membership.formsCluster {
            return theirs.next?.contains { self.ringChange.whoActs(for: $0.node) == self.me } ?? false
        }
        return self.membership.me.replaces == nil || theirs.next != nil
    }

    /// Proposes the first ring once the set of founders has been stable for `formingDelay`.
    mutating func continueForming(random: inout SeededRandom) {
        guard self.identity.mayFound, !self.isFormationAgreed else { return }
        let state = self.ringChange.state
        let forming = self.initialMembers.sorted { ($0.place, $0.node) < ($1.place, $1.node) }
        // The first node of a cluster has no seeds, so it need not wait for other founders.
        let isFirst = forming.map(\.node) == [self.me] && !self.membership.hasSeeds
        let delay = isFirst ? TimeSpan.zero : self.options.ringChange.formingDelay
        guard self.ringChange.isConfirmed, let rank = self.rank(among: forming),
            self.hasWaited(for: forming, rank, least: delay), self.membership.includesRequiredSeeds(forming.map(\.node))
        else { return }
        let id = state.nextClusterID ?? ClusterID(drawing: &random)
        let proposal = RingState(version: 0, base: [], next: forming, nextClusterID: id)
        if state.next != nil { return self.learn(proposal, isOwn: true) }
        self.visit(.foundingProposed)
        self.keepRing(proposal)
    }

    /// Whether this node forms a cluster alone and immediately, because it has no seeds and knows no other member.
    public var isFormingAlone: Bool {
        self.ringChange.state.version == 0 && self.options.membership.formsCluster && !self.membership.hasSeeds
            && self.membership.me.replaces == nil && self.membership.members.count == 1
            && (self.identity.mayFound || self.ringChange.isConfirmed)
            && self.membership.includesRequiredSeeds([self.me])
    }

    // MARK: - Requests before the cluster has formed

    /// Whether this node is a founder of a cluster that has not formed yet.
    var isForming: Bool {
        !self.isFormed && self.ringChange.isConfirmed && !self.draining
            && !self.isBanned && !self.ringChange.isClosed
    }

    /// Queues a request until the cluster has formed. Returns false if the request is not queued.
    ///
    /// A forwarded request waits too. Its sender already knows that the cluster has formed, so this node will learn it
    /// soon.
    mutating func deferIfForming(_ request: ClientRequest, _ target: ReplyTarget, timeout: TimeSpan) -> Bool {
        guard self.isForming, self.early.count < EarlyRequest.countMax else {
            return false
        }
        let span = min(max(timeout, .milliseconds(1)), self.options.timeoutMost)
        let waitMax = span / 10 * 9
        self.early.append(
            EarlyRequest(
                target: target, request: request, trace: self.traces.incoming,
                deadline: self.now.instant.advanced(by: waitMax)))
        return true
    }

    /// Runs the queued requests once the cluster has formed, and fails those that are past their deadline.
    mutating func answerEarly() {
        guard !self.early.isEmpty else { return }
        let waiting = self.early
        let isForming = self.isForming
        self.early = isForming ? waiting.filter { self.now.instant < $0.deadline } : []
        for one in waiting {
            if self.now.instant >= one.deadline {
                self.answer(one.target, .failed(.notMember))
            } else if !isForming {
                self.traces.incoming = one.trace
                self.onRequest(
                    one.request, one.target, timeout: one.deadline.since(self.now.instant))
                self.traces.incoming = nil
            }
        }
    }
}
