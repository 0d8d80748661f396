import GyreBase
import GyreCausality
import GyreMembership
import GyreMerkle
import GyreMessages
import GyreRing

/// One connection to each node of each other region. Either end may open it.
extension Node {
    static let remoteSilenceMost = TimeSpan.seconds(5)

    mutating func onLink(_ input: LinkInput, random: inout SeededRandom) {
        let state = self.regions
        switch input {
        case .opened(let number, let dialled):
            let connection = RemoteConnection(number, dialled: dialled, tieBreaker: random.next(), at: self.now.instant)
            state.connections[number] = connection
            guard let dialled else { return }
            state.dialling.remove(dialled)
            if let reason = self.linkObstacle { return self.close(connection, fault: reason) }
            self.greet(connection)
        case .received(let number, let message):
            guard let connection = state.connections[number] else { return }
            connection.heardAt = self.now.instant
            if let message { self.onRemoteMessage(message, over: connection) }
        case .closed(let number):
            if let connection = state.connections[number] { self.close(connection, fault: "the connection was closed") }
        case .failed(let address, let reason):
            state.dialling.remove(address)
            self.noteFault(reason, at: address)
            self.noteUnreachable(address)
        case .replayed(let tag, let outcome): self.onReplayed(tag, outcome)
        case .publish(let channel, let message):
            for connection in self.partners {
                self.say(.redis(.published(channel: channel, message: message)), over: connection)
            }
        }
    }

    private mutating func noteFault(_ reason: String, at address: PeerAddress) {
        if self.regions.faults.count >= 4_096 { self.regions.faults = [:] }
        self.regions.faults[address.description] = String(decoding: reason.utf8.prefix(400), as: UTF8.self)
    }

    /// One connection to each linked region. The choice is stable while the region's connections do not change.
    private var partners: [RemoteConnection] {
        self.regions.remotes.map(\.connections).filter { !$0.isEmpty }.map {
            $0[Int((self.me.rawValue >> 1) % UInt64($0.count))]
        }
    }

    mutating func dialRegion(at text: String) {
        guard let address = PeerAddress(parsing: text), self.regions.dialling.insert(address).inserted else { return }
        self.effects.append(.link(.dial(address)))
    }

    mutating func open(_ connection: RemoteConnection, _ hello: LinkHello, to remote: RemoteRegion) {
        connection.hello = hello
        remote.connections.insert(
            connection, at: remote.connections.count { $0.hello?.node ?? hello.node < hello.node })
        // A node that has returned may accept the records that kept failing.
        remote.comparison.incompletePasses = 0
        // Send users and bucket properties before any record, because they govern how records may be read.
        self.greetWithAccess(hello.node)
        self.greetWithBuckets(hello.node)
        if let view = self.localView { self.tell(hello.node, .view(view)) }
        self.ping(connection)
        self.tombstones.interrupt(by: hello.node, &self)
    }

    /// Closes a connection. Messages that still arrive on it are ignored.
    mutating func close(_ connection: RemoteConnection, fault: String? = nil) {
        guard self.regions.connections.removeValue(forKey: connection.number) != nil else { return }
        self.endLinkRequest(over: connection, as: .abandoned)
        self.effects.append(.link(.close(connection.number)))
        if let fault, let address = connection.dialled { self.noteFault(fault, at: address) }
        guard let hello = connection.hello, let remote = self.regions[hello.region] else { return }
        remote.connections.removeAll { $0 === connection }
        self.failShipments(over: connection, to: remote)
        self.exchanges.fail(with: hello.node, &self)
        self.tombstones.interrupt(by: hello.node, &self)
    }

    /// Pings the connections, closes silent ones, and dials missing nodes. Called every second.
    mutating func continueConnections() {
        let state = self.regions
        let view = self.localView
        let obstacle = self.linkObstacle
        for connection in state.connections.values.sorted(by: { $0.number < $1.number }) {
            if self.now.instant.since(connection.heardAt) > Self.remoteSilenceMost {
                self.close(connection, fault: "no response")
            } else if let obstacle {
                self.refuse(connection, obstacle)
            } else if connection.survey != nil {
                self.say(.region(.check(.working)), over: connection)
            } else if connection.hello != nil {
                if let view, view != state.toldView { self.say(.region(.view(view)), over: connection) }
                self.ping(connection)
            }
        }
        state.toldView = view
        self.tellTables()
        guard state.kept != nil, obstacle == nil, !self.draining, !self.isBanned else { return }
        let open = Set(state.connections.values.compactMap { $0.dialled?.description })
        for remote in state.remotes {
            self.refreshSeeds(of: remote)
            let missing = remote.members.filter { remote.connection(to: $0.node) == nil }.map(\.address)
            let taken = remote.members.filter { remote.connection(to: $0.node) != nil }.map(\.address)
            for address in missing + (remote.connections.isEmpty ? remote.record.seeds : [])
            where !open.contains(address) && !taken.contains(address) {
                self.dialRegion(at: address)
            }
        }
    }

    /// Tells the other regions the hashes of users and bucket properties.
    mutating func tellTables() {
        guard self.buckets.keepsInFlight + self.access.spread.keepsInFlight == 0 else { return }
        self.regions.toldTables = self.buckets.table.hash ^ self.access.spread.table.hash
        for connection in self.partners {
            if let greeting = self.access.spread.greeting { self.say(.access(greeting), over: connection) }
            if let greeting = self.buckets.greeting { self.say(.buckets(greeting), over: connection) }
        }
    }

    private var localView: RegionView? {
        guard self.ringChange.state.version > 0 else { return nil }
        let ring = RingState(
            version: self.ringChange.state.version, base: self.ring.members, next: nil,
            replicas: self.ring.options.replicas)
        return RegionView(
            hash: self.regionView, ring: ring,
            members: self.membership.members.filter { $0.state != .removed }.map(\.asRemoteMember))
    }

    private mutating func ping(_ connection: RemoteConnection) {
        let ping = RegionMessage.ping(
            sent: UInt64(clamping: self.now.instant.nanoseconds), date: self.clocks.cluster.latestDate.rawValue,
            ceiling: self.dots.ceiling,
            table: self.regions.table.hash)
        self.say(.region(ping), over: connection)
        self.say(.region(.askBacklog(tag: IncomingBacklog.tag)), over: connection)
    }

    // MARK: - Messages

    private mutating func onRemoteMessage(_ message: PeerMessage, over connection: RemoteConnection) {
        // A process that was neither dialed nor admitted may be a copy, which must not unlink this region.
        let mayUnlink = connection.dialled != nil || connection.hello != nil
        if case .region(.refused(let reason, let region)) = message {
            if mayUnlink, region.flatMap({ self.regions[$0] }) != nil { self.unlinkOwnRegion(.removed) }
            return self.close(connection, fault: reason)
        }
        if case .region(.copyRefused(let reason, let region, let cause)) = message {
            if mayUnlink, self.regions[region] != nil, self.linkObstacle == nil { self.unlinkOwnRegion(cause) }
            return self.close(connection, fault: reason)
        }
        guard let hello = connection.hello, let remote = self.regions[hello.region] else {
            if case .region(.check(let message)) = message { return self.onLinkCheck(message, over: connection) }
            guard case .region(.hello(let hello)) = message else { return self.close(connection) }
            return self.onHello(hello, over: connection)
        }
        switch message {
        case .region(let message): self.onRemoteMessage(message, from: hello, of: remote, over: connection)
        case .tombstones(let message): self.tombstones.onMessage(from: hello.node, message, &self)
        case .exchange(let tag, let step, let partition, let question):
            self.onRemoteQuestion(question, of: Int(partition), from: hello.node, tag, step)
        case .exchanged(let tag, let step, let answer):
            self.exchanges.onAnswer(from: hello.node, tag, step, answer, &self)
        case .redis(.published(let channel, let message)): self.event(.published(channel: channel, message: message))
        case .buckets(let message):
            let before = self.buckets.table.hash
            self.onBuckets(from: hello.node, message)
            if self.buckets.table.hash != before {
                self.tellMembers(.buckets(self.buckets.everything(wantsRest: false)))
            }
        case .access(let message):
            let before = self.access.spread.table.hash
            self.onAccess(from: hello.node, message)
            if self.access.spread.table.hash != before {
                self.tellMembers(.access(self.access.spread.everything(wantsRest: false)))
            }
        default: self.counters.malformedMessages += 1
        }
    }

    mutating func tellMembers(_ message: PeerMessage) {
        for node in self.peers.reachable where node != self.me { self.send(node, message) }
    }

    private mutating func onRemoteMessage(
        _ message: RegionMessage, from hello: LinkHello, of remote: RemoteRegion, over connection: RemoteConnection
    ) {
        switch message {
        case .changes(let tag, let records, let exact): self.receive(records, tag, exact: Set(exact), over: connection)
        case .merged(let tag, let rest): self.onAcknowledged(tag, but: rest, over: connection, by: remote)
        case .mergedWithGaps(let tag, let rest, let gaps):
            self.onAcknowledged(tag, but: rest, gaps: gaps, over: connection, by: remote)
        case .flush, .flushed: self.onRegion(from: hello.node, message)
        case .table(_, let records):
            guard let own = self.regions.own?.name else { return }
            if records.contains(where: { $0.name == own && $0.isRemoved }) {
                self.unlinkOwnRegion(.removed)
            } else {
                self.learnLinks(records)
            }
        case .view(let view):
            connection.view = view
            self.chooseView(of: remote)
        case .ping(let sent, let date, let ceiling, let table):
            self.chooseView(of: remote)
            self.clocks.cluster.observe(HybridTime(rawValue: date), at: self.now)
            if let index = remote.note.nodes.firstIndex(where: { $0.member.node == hello.node }) {
                remote.note.nodes[index].ceiling = max(remote.note.nodes[index].ceiling, ceiling)
                remote.note.nodes[index].incarnation = hello.incarnation
                remote.note.nodes[index].format = hello.format
                remote.pingedAt[hello.node] = self.now.instant
            }
            self.tell(hello.node, .pong(sent: sent, wall: self.now.wall.milliseconds))
            if table != self.regions.table.hash { self.tellTable(to: hello.node) }
        case .pong(let sent, let wall):
            connection.answeredPing = Instant(nanoseconds: Int64(clamping: sent))
            self.regions.standing.isSettled = true
            remote.noteClock(
                origin: ClusterClock.origin(of: WallTime(milliseconds: wall), at: self.now), of: hello.node)
            let trip = max(0, self.now.instant.nanoseconds - Int64(clamping: sent)) / 1_000_000
            let ahead = Int64(min(wall, HybridTime.millisecondsMax)) - Int64(clamping: self.now.wall.milliseconds)
            // The remote clock was read at an unknown moment of the round trip.
            remote.figures.roundTripMilliseconds = trip
            remote.figures.clockAheadMilliseconds = ahead > 0 ? ahead : min(0, ahead + trip)
        case .askBacklog(let tag):
            let share = self.share(of: remote)
            let backlog = LinkBacklog(
                lagMilliseconds: share.lag, uncompared: share.uncompared, sentBytes: remote.figures.sentBytes)
            self.say(.region(.backlog(tag: tag, backlog)), over: connection)
        case .backlog(let tag, let backlog):
            if let removal = self.regions.pendingRemoval, removal.tag == tag { removal.answers[hello.node] = backlog }
            guard let view = connection.view else { return }
            remote.incoming.note(backlog, of: hello.node, inView: view.hash, at: self.now.instant)
            self.continueFill(from: remote)
        case .hello, .refused, .copyRefused, .check, .beat, .fills, .remoteNodes, .readLog, .logRead:
            self.counters.malformedMessages += 1
        }
    }

    private mutating func chooseView(of remote: RemoteRegion) {
        let views = remote.connections.compactMap(\.view)
        guard let view = views.max(by: { ($0.ring.version, $0.members.count) < ($1.ring.version, $1.members.count) }),
            view != remote.view
        else { return }
        if view.ring != remote.view?.ring {
            remote.ring = try? Ring(
                members: view.ring.base,
                options: RingOptions(partitionCount: self.options.partitionCount, replicas: view.ring.replicas ?? 1))
        }
        remote.view = view
        remote.note.nodes = view.members.prefix(Ring.membersMax).filter { !remote.record.banned.contains($0.node) }.map
        {
            member in
            var known = remote.note.nodes.first { $0.member.node == member.node } ?? RemoteNode(member)
            known.member = member
            return known
        }
        remote.incoming.keep(only: view.members.map(\.node))
        remote.dialled = remote.dialled.filter { node, _ in view.members.contains { $0.node == node } }
        remote.pingedAt = remote.pingedAt.filter { node, _ in view.members.contains { $0.node == node } }
    }
}
