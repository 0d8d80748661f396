import GyreBase
package import GyreMembership
import GyreMessages
import GyreRing
import NIOCore

/// A request that came before it was settled who owns what.
struct EarlyRequest {
    /// The most that wait for the founding. Their values count as those of other requests do: at the listener of the node whose client asked.
    static let countMax = 1_024

    let target: ReplyTarget
    let request: ClientRequest
    let trace: TraceContext?
    /// When it is answered in any case, a little before its client gives up.
    let deadline: Instant
}

/// How a cluster begins (docs/internals/ring.md#forming-a-cluster).
///
/// Until the initial members agree, ranges follow from the members as nodes meet, and nobody brings what is in them along: whoever took a
/// write then could not promise that a read finds it. So clients wait until the first ring is committed. By then every founder has the cluster ID.
extension Node {
    /// Whether it is settled who owns what, so that from now on ranges move only by changes.
    package var isFormed: Bool { self.ringChange.state.version > 0 }

    /// The seeds that the founding of a cluster waits for; empty once the node has a ring.
    package var awaitedSeeds: [PeerAddress] {
        guard !self.isFormed else { return [] }
        let living = self.membership.livingNodes
        if !self.membership.includesRequiredSeeds(living) { return self.membership.missingSeeds(among: living) }
        let founders = self.initialMembers.map(\.node) + [self.me]
        return self.membership.includesRequiredSeeds(founders) ? [] : self.membership.missingSeeds(among: founders)
    }

    /// Whether all who found this cluster know who they are, so that nobody can be added.
    var isFormationAgreed: Bool {
        self.ringChange.state.version == 0 && self.ringChange.hasReached(.knows, self.ringChange.state)
    }

    /// Who would own ranges if the cluster were founded now. A node that waits to be told is no founder.
    var formingOwners: [RingMember] {
        RingPlaces.owners(of: self.membership.members.filter { !$0.isHeld }).map { member in
            RingMember(
                node: member.record.node, place: member.place, weight: member.record.weight, zone: member.record.zone)
        }
    }

    /// Who founds the cluster: all that would own ranges, but not those that died meanwhile, if most are there. Of two parts that
    /// cannot see each other only one has most of them.
    var initialMembers: [RingMember] {
        let all = self.formingOwners
        let living = all.filter { member in
            member.node == self.me || self.membership.record(of: member.node)?.liveness != .dead
        }
        return living.count * 2 > all.count ? living : all
    }

    /// A node without anybody else may take itself for the cluster.
    mutating func confirmAlone() {
        guard self.ringChange.state.version == 0, !self.ringChange.isConfirmed,
            self.options.membership.formsCluster, self.membership.me.replaces == nil, self.identity.mayFound,
            self.membership.includesRequiredSeeds([self.me]), self.membership.me.state.ownsRanges,
            self.membership.members.allSatisfy({ $0.node == self.me || $0.state == .removed })
        else { return }
        self.ringChange.isConfirmed = true
    }

    /// Whether this node, which has no ring, may form one with another that has none either.
    ///
    /// A node that lost its disk has a ring already, unless it happened while that was being founded: a ring of newcomers would take
    /// it for whole. One that was started to wait begins none, but has its share in one whose initial members let it in.
    func mayForm(with theirs: RingState) -> Bool {
        if !self.identity.mayFound { return self.clusterID != nil && theirs.nextClusterID == self.clusterID }
        if !self.options.membership.formsCluster {
            return theirs.next?.contains { self.ringChange.whoActs(for: $0.node) == self.me } ?? false
        }
        return self.membership.me.replaces == nil || theirs.next != nil
    }

    /// A cluster has formed when its first members have stayed the same for a while.
    mutating func continueForming(random: inout SeededRandom) {
        guard self.identity.mayFound, !self.isFormationAgreed else { return }
        let state = self.ringChange.state
        let forming = self.initialMembers.sorted { ($0.place, $0.node) < ($1.place, $1.node) }
        // The first node of a cluster, which was given no seeds, has nobody to wait for.
        let isFirst = forming.map(\.node) == [self.me] && !self.membership.hasSeeds
        let delay = isFirst ? TimeSpan.zero : self.options.ringChange.formingDelay
        guard self.ringChange.isConfirmed, let rank = self.rank(among: forming),
            self.hasWaited(for: forming, rank, least: delay), self.membership.includesRequiredSeeds(forming.map(\.node))
        else { return }
        // Founders that include an older program get their ID later, as in an upgrade.
        let readsIDs = self.allMembersRead(.clusterIdentity)
        let id = state.nextClusterID ?? (readsIDs ? ClusterID(drawing: &random) : nil)
        let proposal = RingState(version: 0, base: [], next: forming, nextClusterID: id)
        if state.next != nil { return self.learn(proposal, isOwn: true) }
        self.visit(.foundingProposed)
        self.keepRing(proposal)
    }

    /// Whether this node founds its cluster alone and at once: it was given no seeds, and knows nobody.
    package var isFormingAlone: Bool {
        self.ringChange.state.version == 0 && self.options.membership.formsCluster && !self.membership.hasSeeds
            && self.membership.me.replaces == nil && self.membership.members.count == 1
            && (self.identity.mayFound || self.ringChange.isConfirmed)
            && self.membership.includesRequiredSeeds([self.me])
    }

    // MARK: - Clients that come early

    /// Whether this node takes part in founding a cluster that is not founded yet.
    var isForming: Bool {
        !self.isFormed && self.ringChange.isConfirmed && !self.draining
            && !self.isBanned && !self.ringChange.isClosed
    }

    /// Lets a request wait until the cluster has formed; false when it can be looked at now. One that another node hands on waits as
    /// well: that one knows already that the cluster has formed, and this one is about to.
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

    /// Takes up what has waited for the founding or for a step of a change, and refuses what waited too long.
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
