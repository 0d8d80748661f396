import GyreBase
import GyreMembership
import GyreMessages
import GyreRing
import NIOCore

/// Adding and removing regions, and the handshake that admits a node of another region.
extension Node {
    mutating func change(_ change: RegionChange, _ target: ReplyTarget, until deadline: Instant) {
        let state = self.regions
        if let reason = self.objection(to: change) { return self.answer(target, .failed(.badRequest(reason))) }
        if self.isOut || self.ringChange.state.version == 0 { return self.answer(target, .failed(.notMember)) }
        if let invitation = state.invitation, invitation.target == nil {
            guard invitation.change != change else {
                invitation.target = target
                invitation.deadline = deadline
                return
            }
            self.endInvitation("the conflict check was interrupted")
        }
        guard state.invitation == nil, state.pendingRemoval == nil, state.operators.count < 16 else {
            return self.answer(target, .failed(.overloaded))
        }
        guard !change.seeds.isEmpty else {
            if change.isForced { return self.removeRegion(change.region, target) }
            state.pendingRemoval = RegionRemoval(change.region, target, until: deadline)
            return
        }
        state.invitation = Invitation(change, target, until: deadline)
        for seed in change.seeds {
            state.faults[seed] = nil
            self.dialRegion(at: seed)
        }
    }

    private func objection(to change: RegionChange) -> String? {
        if let reason = RegionRecord.objection(toName: change.region) { return reason }
        if self.regions.name.isEmpty {
            return "\(self.membership.me.name) is not in a region; restart it with --region NAME"
        }
        if change.region == self.regions.name {
            return "this node is in region \(change.region) itself; run the command against a node in another region"
        }
        if change.seeds.isEmpty, !self.regions.staged.records.contains(where: { $0.region == change.region }) {
            return "region \(change.region) is unknown; 'gyre region list' shows the linked regions"
        }
        if !change.seeds.isEmpty, let reason = self.objectionToLinks { return reason }
        if case .region(let home) = change.home, ![self.regions.name, change.region].contains(home),
            !self.isLinked(with: home)
        {
            return "invalid --home \(home.prefix(32)): specify \(self.regions.name), \(change.region) or none"
        }
        let areAddresses = change.seeds.allSatisfy { PeerAddress(parsing: $0)?.description == $0 }
        return areAddresses && change.seeds.count <= RegionRecord.seedsMax
            ? nil : "specify 1 to \(RegionRecord.seedsMax) addresses in the form HOST:PORT"
    }

    private var objectionToLinks: String? {
        if self.regions.isRemoved { return LinkHello.objection(toRemoved: self.regions.name) }
        if let obstacle = self.linkObstacle { return obstacle }
        // Refuse while a bucket's home is a removed region. A new region of that name would become its home while
        // empty.
        let linked = self.regions.staged.records.filter { !$0.isRemoved }.map(\.region)
        return self.buckets.table.records.compactMap(\.properties.home?.region).first { !linked.contains($0) }.map {
            "a bucket in region \(self.regions.name) still has the removed region \($0) as its home. "
                + "First run: gyre region move-homes \($0) \(self.regions.name)"
        }
    }

    mutating func answerWhenKept(_ target: ReplyTarget) {
        if self.regions.table == self.regions.staged { return self.answer(target, .done) }
        self.regions.operators.append(target)
    }

    // MARK: - The handshake

    /// This region's `RegionRecord`. If there is none yet, its ID is derived from the ring, so that members that are
    /// invited concurrently compute the same ID.
    private var localRecord: RegionRecord {
        let members = self.membership.members.filter { $0.state != .removed }
        return self.regions.own
            ?? RegionRecord(
                name: self.ringChange.state.base.reduce(0) { StableHash.xxh3($1.node.rawValue, seed: $0) },
                region: self.regions.name,
                seeds: members.prefix(RegionRecord.seedsMax).map(\.asRemoteMember.address))
    }

    private func hello(over connection: RemoteConnection, invites: String = "") -> LinkHello {
        let own = self.localRecord
        let access = self.access.spread.table.linkAccess
        return LinkHello(
            node: self.me, region: own.name,
            table: self.regions.staged.records + (self.regions.own == nil ? [own] : []),
            invites: invites, partitions: UInt64(self.options.partitionCount),
            format: UInt64(self.membership.me.format.rawValue),
            diskFormat: UInt64(self.diskFormat.rawValue), access: access.text,
            incarnations: self.regions.incarnations, tieBreaker: connection.tieBreaker)
    }

    mutating func greet(_ connection: RemoteConnection) {
        let change = self.regions.invitation?.change
        let isInvited = change?.seeds.contains { $0 == connection.dialled?.description } ?? false
        let invites = isInvited ? change?.region ?? "" : ""
        let hello = self.hello(
            over: connection, invites: invites)
        self.say(.region(.hello(hello)), over: connection)
    }

    mutating func onHello(_ hello: LinkHello, over connection: RemoteConnection) {
        let state = self.regions
        guard hello.invites.isEmpty else { return self.onInvitation(hello, over: connection) }
        guard connection.survey == nil else { return self.close(connection) }
        // Learn the link from the remote node, because the member that accepted it may have crashed before storing it.
        let own = self.localRecord
        if state.staged.records.isEmpty, self.linkObstacle == nil,
            hello.table.contains(where: { ($0.name, $0.region, $0.isRemoved) == (own.name, own.region, false) })
        {
            self.learnLinks(hello.table)
        }
        if let address = connection.dialled {
            state[hello.region]?.dialled[hello.node] = DialledProcess(incarnation: hello.incarnation, address: address)
        }
        guard self.admits(hello, over: connection), let remote = state[hello.region] else { return }
        // Answer even a process that is then refused, because it must have dialed this one before it admits it.
        if connection.dialled == nil { self.greet(connection) }
        if let reason = self.objection(toUndialled: hello, of: remote) { return self.refuse(connection, reason) }
        if let reason = self.objection(toUncheckedRegion: remote, of: hello) { return self.refuse(connection, reason) }
        if let other = remote.connection(to: hello.node), let known = other.hello {
            // There are two connections to this node. The tie breakers make both ends close the same one.
            if known.tieBreaker ^ other.tieBreaker < hello.tieBreaker ^ connection.tieBreaker {
                return self.close(connection)
            }
            self.close(other)
        }
        self.open(connection, hello, to: remote)
    }

    /// Whether the remote node may use the link. If not, the connection is refused and closed.
    mutating func admits(_ hello: LinkHello, over connection: RemoteConnection) -> Bool {
        let record = self.regions.table[hello.region]
        var reason: String?
        if let obstacle = self.linkObstacle {
            self.refuse(connection, obstacle)
            return false
        } else if let record, record.isRemoved {
            reason = LinkHello.objection(toRemoved: record.region)
        } else if self.regions[hello.region] == nil || self.regions.kept == nil || self.isBanned {
            reason = "\(self.membership.me.name) has no record of this region link"
        } else if record?.banned.contains(hello.node) ?? false {
            reason = "node \(hello.node) was removed from its region"
        } else if let objection = self.rivalObjection(to: hello) {
            self.refuse(connection, objection)
            return false
        } else if self.regions[hello.region]?.hasDialled(hello) == true, let objection = self.diskObjection(to: hello) {
            self.refuse(connection, objection)
            return false
        } else if let difference = self.hello(over: connection).difference(from: hello) {
            reason = difference
        } else if let objection = self.objection(toAccessOf: hello) {
            reason = objection
            self.regions[hello.region]?.accessRefusedAt = self.now.instant
        }
        if let reason { self.refuse(connection, reason, isRemoved: record?.isRemoved ?? false) }
        return reason == nil
    }

    /// Closes the connections to nodes whose `--auth` is now stricter than this node's. Called when the authentication
    /// mode changes.
    mutating func checkAccessOfLinks() {
        for connection in self.regions.remotes.flatMap(\.connections) {
            guard let hello = connection.hello, let reason = self.objection(toAccessOf: hello) else { continue }
            self.refuse(connection, reason)
        }
    }

    private func objection(toAccessOf hello: LinkHello) -> String? {
        let isNewLink = !hello.invites.isEmpty
        let own = self.access.spread.table.linkAccess
        let region = hello.regionName
        guard let theirs = LinkAccess(text: hello.access) else {
            return
                "region \(region) uses an authentication mode that region \(self.regions.name) does not support; "
                + "upgrade region \(self.regions.name)"
        }
        return isNewLink
            ? own.objection(in: self.regions.name, toLinking: theirs, in: region)
            : own.objection(in: self.regions.name, to: theirs, in: region)
    }

    private mutating func onInvitation(_ hello: LinkHello, over connection: RemoteConnection) {
        let state = self.regions
        let isNewLink = state[hello.region] == nil
        let own = self.hello(over: connection, invites: hello.invites)
        guard connection.dialled == nil else { return self.onAcceptance(hello, over: connection) }
        if isNewLink { connection.requestingRegion = hello.regionName }
        var reason = own.difference(from: hello) ?? own.objection(toJoining: hello) ?? self.objection(toAccessOf: hello)
        if reason == nil {
            reason = self.objectionToLinks ?? self.copyObjection(to: hello)?.reason
        }
        if self.isNoMember || self.isOut || self.ringChange.state.version == 0 {
            reason = "the remote node is not a member of a cluster, or its cluster is still forming"
        }
        if hello.invites != state.name {
            reason =
                state.name.isEmpty
                ? "the remote node is not in a region; restart it with --region \(hello.invites.prefix(32))"
                : "the remote node is in region \(state.name)"
        }
        if let reason { return self.refuse(connection, reason) }
        if isNewLink, !self.isChecked(connection) { return }
        self.endLinkRequest(over: connection, as: .accepted)
        if let homes = connection.survey?.homes { self.storeHomes(homes) }
        // For an existing link, the sender may be a copy, whose table must not reach the regions.
        if isNewLink { self.learnLinks(own.table + hello.table, isEmpty: connection.survey?.isEmpty ?? false) }
        self.say(.region(.hello(self.hello(over: connection, invites: hello.invites))), over: connection)
        self.close(connection)
    }

    /// Completes a `gyre region add` that the invited node has accepted.
    private mutating func onAcceptance(_ hello: LinkHello, over connection: RemoteConnection) {
        let state = self.regions
        self.close(connection)
        guard let invitation = state.invitation, invitation.change.region == hello.invites,
            var record = hello.table.first(where: { $0.name == hello.region })
        else { return }
        if let objection = self.copyObjection(to: hello) { return self.endInvitation(objection.reason) }
        state.invitation = nil
        if let homes = connection.survey?.homes { self.storeHomes(homes) }
        if let remote = state[hello.region] {
            self.replaceSeeds(of: remote, with: invitation.change.seeds)
        } else {
            record.seeds = invitation.change.seeds
            record.seedsVersion &+= 1
            self.learnLinks(hello.table + [record], isEmpty: connection.survey?.isEmpty ?? false)
        }
        self.answerWhenKept(invitation.target ?? .nobody)
    }

    mutating func refuse(_ connection: RemoteConnection, _ reason: String, isRemoved: Bool = false) {
        self.endLinkRequest(over: connection, as: .refused)
        self.say(.region(.refused(reason: reason, by: isRemoved ? self.regions.own?.name : nil)), over: connection)
        self.close(connection, fault: reason)
    }
}

extension LinkHello {
    /// The name of the sender's region, for messages.
    var regionName: String {
        let name = self.table.first { $0.name == self.region }?.region ?? ""
        return name.isEmpty ? "(unknown)" : name
    }

    static func objection(toRemoved region: String) -> String {
        "region \(region) was removed; to link it again, first restart all its nodes with empty data directories"
    }

    fileprivate func difference(from other: LinkHello) -> String? {
        if self.partitions != other.partitions {
            return
                "region \(self.regionName) has \(self.partitions) partitions, "
                + "but region \(other.regionName) has \(other.partitions); linked regions need the same number"
        }
        return self.formatConflict(with: other)
    }

    fileprivate func objection(toJoining other: LinkHello) -> String? {
        let all = self.table + other.table
        let linked = all.filter { !$0.isRemoved }
        // Linking a removed region again would bring back keys that the other regions have deleted since.
        if let removed = linked.first(where: { one in all.contains { $0.name == one.name && $0.isRemoved } }) {
            return Self.objection(toRemoved: removed.region)
        }
        if let twice = linked.first(where: { one in linked.contains { $0.region == one.region && $0.name != one.name } }
        ) {
            return
                "a different cluster is already linked as region \(twice.region); "
                + "remove it first with 'gyre region remove \(twice.region)'"
        }
        if Set(linked.map(\.name)).count > RegionRecord.linkedMax || Set(all.map(\.name)).count > RegionRecord.countMax
        {
            return
                "at most \(RegionRecord.linkedMax) regions can be linked at a time, "
                + "and at most \(RegionRecord.countMax) in total, including removed regions"
        }
        return nil
    }
}
