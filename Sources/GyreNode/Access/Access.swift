import GyreBase
import GyreMembership
import GyreMessages
import GyreRing
import GyreStorage
import NIOCore

/// A node's state for users and permissions.
struct AccessState {
    var spread: GossipedTable<AccessTable>

    /// Whether the mode was turned on at startup, and has yet to be stored.
    var isModeRestored = false

    /// Starts with the table that was read from the disk.
    init(_ table: AccessTable, series: OriginSeries) { self.spread = GossipedTable(table, series: series) }
}

/// A validated access change that is ready to be stored.
private enum AccessChange {
    case mode(AccessModeRecord)
    /// `takesAway` is true if the change revokes rights, and must therefore win over concurrent grants on other nodes.
    case user(UserName, UserRights, takesAway: Bool)
}

/// Handles requests for users and permissions, and spreads changes to all nodes (docs/internals/access.md).
///
/// The node does not authorize these requests. The connection checks them against `accessTable` first.
extension Node {
    /// The users and permissions that are in force on this node.
    public var accessTable: AccessTable { self.access.spread.table }

    /// Handles a request about users or the access mode. It is never forwarded, because every node has the whole table.
    mutating func onAccess(_ request: AccessRequest, _ target: ReplyTarget) {
        let table = self.access.spread.table
        switch request {
        case .mode: self.answerAccess(target)
        case .users: self.answer(target, .access(AccessReport(mode: table.mode, users: table.reports)))
        case .user(let name): self.answerAccess(target, name)
        case .setMode, .change: self.changeAccess(request, target)
        }
    }

    /// Answers with the access mode, and with the user `name` if it exists.
    private mutating func answerAccess(_ target: ReplyTarget, _ name: UserName? = nil) {
        let table = self.access.spread.table
        let user = name.flatMap { name in table.rights(of: name).map { UserReport(name, $0) } }
        self.answer(target, .access(AccessReport(mode: table.mode, users: user.map { [$0] } ?? [])))
    }

    // MARK: - After a loss

    /// Turns authentication on again, because the store has lost the record that did so.
    mutating func restoreAccessMode() {
        guard self.accessTable.clusterMode != .on else { return }
        let counter = min(self.accessTable.modeRecord?.counter ?? 0, .max - 1) + 1
        let batch = self.access.spread.stage(.mode(AccessModeRecord(counter: counter, mode: .on, node: self.me)))
        self.access.spread.table.merge(batch)
        self.access.isModeRestored = true
    }

    mutating func storeRestoredAccessMode() {
        guard self.access.isModeRestored else { return }
        self.access.isModeRestored = false
        self.keepAccess(.learned)
        self.event(.accessMode(.on))
    }

    // MARK: - A change

    private mutating func changeAccess(_ request: AccessRequest, _ target: ReplyTarget) {
        // A node that is stopping or leaving might not be able to spread the change.
        if self.draining || self.ring.members.isEmpty || self.isBanned || self.isOut {
            return self.answer(target, .failed(.notMember))
        }
        guard self.access.spread.keepsInFlight < GossipedTable<AccessTable>.keepsInFlightMax else {
            return self.refuseAccess(target)
        }
        let change: AccessChange?
        do { change = try self.planned(request) } catch {
            return self.answer(target, .failed(.badRequest(error.reason)))
        }
        if case .change(_, _, mustBeNew: true) = request, let failure = self.missingMajorityOfOwners {
            return self.answer(target, .failed(failure))
        }
        // The requested state is already durable, so it can be reported at once.
        guard let change else { return self.answerChanged(request, target) }
        guard let record = self.record(of: change) else { return self.refuseAccess(target) }
        let batch = self.access.spread.stage(record)
        self.keepAccess(.change(target, batch))
    }

    /// The failure for a new user while this node reaches at most half of the owners. The others may have added and
    /// removed the same name in the meantime, and this node's user would outlast that removal once it is forgotten.
    private var missingMajorityOfOwners: Failure? {
        let owners = self.baseOwners
        let needed = owners.count / 2 + 1
        let reached = owners.count { self.peers.reachable.contains($0.node) }
        return reached < needed ? .unavailable(needed: UInt8(clamping: needed), got: UInt8(clamping: reached)) : nil
    }

    private mutating func refuseAccess(_ target: ReplyTarget) {
        self.counters.overloaded += 1
        self.answer(target, .failed(.overloaded))
    }

    private mutating func answerChanged(_ request: AccessRequest, _ target: ReplyTarget) {
        if case .change(let name, _, _) = request { return self.answerAccess(target, name) }
        self.answerAccess(target)
    }

    /// Validates a request and returns the change to store, or nil if the requested state is already durable.
    private func planned(_ request: AccessRequest) throws(UserChangeError) -> AccessChange? {
        let staged = self.access.spread.staged
        let isKept = self.access.spread.keepsInFlight == 0
        switch request {
        case .mode, .users, .user: return nil
        case .setMode(let mode):
            guard mode >= staged.leastMode else {
                throw UserChangeError(
                    reason:
                        "this node was started with --auth \(staged.leastMode.text), which is its minimum mode; "
                        + "change that setting and restart the node"
                )
            }
            if mode == staged.clusterMode, isKept { return nil }
            guard mode != .on || staged.hasAdministrator(withCertificate: self.options.takesCertificates) else {
                throw UserChangeError(
                    reason:
                        "cannot require authentication, because no user could administer the cluster afterwards. "
                        + "First add an enabled user that has a secret and the grant admin:*, for example: "
                        + "gyre user add ops --grant 'admin:*'"
                )
            }
            let (counter, overflow) = (staged.modeRecord?.counter ?? 0).addingReportingOverflow(1)
            if overflow {
                throw UserChangeError(
                    reason: "cannot change the authentication mode: its version counter is at the maximum")
            }
            return .mode(AccessModeRecord(counter: counter, mode: mode, node: self.me))
        case .change(let name, let changes, let mustBeNew):
            let known = staged.rights(of: name)
            var rights = known ?? UserRights(isEnabled: true)
            let takesAway = try self.apply(changes, to: &rights, of: name, isNew: known == nil, mustBeNew: mustBeNew)
            if rights == known, !takesAway, isKept { return nil }
            try self.checkAdministrator(name, known, becomes: rights)
            return .user(name, rights, takesAway: takesAway)
        }
    }

    /// Refuses a change that would leave no administrator while authentication is on.
    private func checkAdministrator(
        _ name: UserName, _ known: UserRights?, becomes rights: UserRights
    ) throws(UserChangeError) {
        let staged = self.access.spread.staged
        let withCertificate = self.options.takesCertificates
        guard staged.mode == .on, known?.isAdministrator(withCertificate: withCertificate) ?? false,
            !rights.isAdministrator(withCertificate: withCertificate),
            !staged.hasAdministrator(withCertificate: withCertificate, besides: name)
        else { return }
        throw UserChangeError(
            reason:
                "\(name) is the last administrator; grant admin:* to another user first, "
                + "or turn authentication off with 'gyre auth off'"
        )
    }

    private func apply(
        _ changes: [UserChange], to rights: inout UserRights, of name: UserName, isNew: Bool, mustBeNew: Bool
    ) throws(UserChangeError) -> Bool {
        guard (1...UserChange.countMax).contains(changes.count) else {
            throw UserChangeError(
                reason: "a request must contain 1 to \(UserChange.countMax) changes, not \(changes.count)")
        }
        guard isNew == mustBeNew else {
            throw UserChangeError(reason: isNew ? "user \(name) does not exist" : "user \(name) already exists")
        }
        let staged = self.access.spread.staged
        if isNew, staged.userCount >= AccessTable.usersMax {
            throw UserChangeError(
                reason: "the limit of \(AccessTable.usersMax) users has been reached; remove another user first")
        }
        if staged[name] == nil, let reason = self.objectionToNewName(in: staged.contents, of: "users") {
            throw UserChangeError(reason: reason)
        }
        let takesAway = try rights.apply(all: changes)
        if !takesAway, staged.document.readableBytes > AccessTable.documentBytesMax {
            throw UserChangeError(
                reason:
                    "users and grants exceed the size limit of \(AccessTable.documentBytesMax >> 20) MiB; "
                    + "revoke some grants first"
            )
        }
        return takesAway
    }

    /// Builds the record for a change, or returns nil if that is not possible now.
    private mutating func record(of change: AccessChange) -> AccessRecord? {
        switch change {
        case .mode(let record): return .mode(record)
        case .user(let name, let rights, let takesAway):
            guard let dot = self.issueDot() else { return nil }
            guard let known = self.access.spread.staged[name] else {
                return .user(.new(name, rights, as: dot))
            }
            return known.changed(to: rights, as: dot, takesAway: takesAway).map { .user($0) }
        }
    }

    private mutating func keepAccess(_ work: AccessWork) {
        let tag = self.diskTag(.access(work))
        self.store(.keep(tag, document: .access, self.access.spread.staged.document))
    }

    /// Handles the completed write of the access table. A client's change takes effect, is sent to all reachable peers,
    /// and is then acknowledged.
    mutating func onAccessKept(_ work: AccessWork) {
        self.access.spread.keepsInFlight -= 1
        guard case .change(let target, let change) = work, let record = change.records.first else { return }
        let before = self.access.spread.table
        self.access.spread.table.merge(change)
        for node in self.peers.reachable where node != self.me {
            self.send(node, .access(AccessMessage(change, wantsRest: false)))
        }
        if case .user(let user) = record { self.answerAccess(target, user.name) } else { self.answerAccess(target) }
        // Answer first: if a user has disabled itself, `reportAccess` closes the connection that awaits the answer.
        self.reportAccess(since: before)
    }

    /// Reports changes of the mode and of users to the operator and to the connections.
    private mutating func reportAccess(since before: AccessTable) {
        let table = self.access.spread.table
        guard before.hash != table.hash else { return }
        if before.mode != table.mode {
            self.event(.accessMode(table.mode))
            self.checkAccessOfLinks()
        }
        for name in table.changedUsers(since: before) {
            self.event(.user(name, isEnabled: table.rights(of: name)?.isEnabled ?? false))
        }
    }

    // MARK: - Gossip

    /// Handles a peer's gossip about users and the access mode.
    mutating func onAccess(from node: NodeID, _ message: AccessMessage) {
        let before = self.access.spread.table
        let (hasNews, answer) = self.access.spread.take(message, from: node, isOwner: self.isBaseOwner(node))
        if hasNews { self.keepAccess(.learned) }
        self.reportAccess(since: before)
        if let answer { self.say(node, .access(answer)) }
    }

    /// Sends the access mode and the table's hash to a newly connected peer. The mode is sent before the ring, so that
    /// a new node never serves a request without knowing the mode.
    mutating func greetWithAccess(_ node: NodeID) {
        let table = self.access.spread.table
        if let record = table.modeRecord { self.say(node, .access(.records([.mode(record)], wantsRest: false))) }
        if let greeting = self.access.spread.greeting { self.say(node, .access(greeting)) }
    }

    /// Periodically sends the table's hash to a random peer.
    mutating func gossipAccess(random: inout SeededRandom) {
        guard self.access.spread.mustGossip(at: self.now.instant, every: self.options.spreadInterval),
            let greeting = self.access.spread.greeting, let peer = self.randomPeer(&random)
        else { return }
        self.send(peer, .access(greeting))
    }
}
