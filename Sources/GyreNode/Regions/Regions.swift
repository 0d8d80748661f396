import GyreBase
import GyreMembership
import GyreMessages
import GyreRing
import GyreStorage
import NIOCore

/// The table of regions, and the message handling and timers for regions (docs/internals/regions.md).
extension Node {
    /// The name of this node's region; empty if it has none.
    public var regionName: String { self.regions.name }

    /// Whether this region is linked with another region.
    public var isLinked: Bool { !self.regions.remotes.isEmpty }

    func isLinked(with region: String) -> Bool { self.regions.remotes.contains { $0.record.region == region } }

    /// Sends a message to a node of any region.
    mutating func say(_ node: NodeID, _ message: PeerMessage) {
        guard let connection = self.regions.connection(to: node) else {
            if !self.remoteNodes.contains(node) { self.send(node, message) }
            return
        }
        self.say(message, over: connection)
    }

    mutating func say(_ message: PeerMessage, over connection: RemoteConnection) {
        self.effects.append(.link(.send(connection.number, message)))
    }

    var remoteNodes: [NodeID] { self.regions.remotes.flatMap(\.members).map(\.node) }

    /// Whether `node` is a reachable member, or a connected node of another region.
    func canTell(_ node: NodeID) -> Bool { self.isReachable(node) || self.regions.connection(to: node) != nil }

    /// The deadline of a request about regions or the change feed. If this node is not a member, it refuses the request
    /// and returns nil.
    mutating func regionDeadline(for target: ReplyTarget, _ timeout: TimeSpan) -> Instant? {
        guard !self.isNoMember else {
            self.answer(target, .failed(.notMember))
            return nil
        }
        // Time out early, so that the client receives the reason before its own timeout.
        return self.now.instant.advanced(by: min(timeout, self.options.timeoutMost) / 10 * 9)
    }

    /// Handles a region message from another node or from this one.
    mutating func onRegion(from node: NodeID, _ message: RegionMessage) {
        switch message {
        case .table(let region, let records):
            if self.regions.name.isEmpty { self.regions.name = region }
            if self.regions.name == region { self.learn(records) }
        case .beat(let beat):
            self.regions.shares[node] = beat.links
            if beat.links.contains(where: \.fault.isEmpty) { self.regions.standing.isSettled = true }
            self.regions.losses = max(self.regions.losses, beat.losses)
            self.noteWatched(elsewhereFor: beat.watchedFor)
            if beat.table != self.regions.table.hash { self.tellTable(to: node) }
        case .flush(let tag, let table, let homes):
            if table == self.regions.table.hash { self.beginFlush(tag, homes, for: node) }
        case .flushed(let tag): self.onFlushed(tag, by: node)
        case .fills(let fills): self.onFills(fills)
        case .remoteNodes(let region, let nodes): self.onRemoteNodes(nodes, of: region)
        case .readLog(let tag, let request): self.readLog(FeedQuestion(asker: node, tag: tag, request: request))
        case .logRead(let tag, let place, let names): self.onLogRead(tag, place, names)
        case .hello, .refused, .view, .ping, .pong, .merged, .copyRefused, .check, .askBacklog, .backlog,
            .changes, .mergedWithGaps:
            self.counters.malformedMessages += 1
        }
    }

    mutating func tell(_ node: NodeID, _ message: RegionMessage) {
        if node == self.me { self.onRegion(from: node, message) } else { self.say(node, .region(message)) }
    }

    mutating func onRegionWork(_ work: RegionWork, _ outcome: StorageOutcome) {
        if case .changes(let page) = outcome { self.changeLog.note(page.extent) }
        switch (work, outcome) {
        case (.kept(let document), _): self.onKept(document)
        case (.read(let shipment, let remote), _):
            self.onRead(shipment, for: remote, self.fetchOutcome(outcome, shipment.name))
        case (.merge(let arrival, let place), _): self.onMerged(arrival, place, outcome)
        case (.inspect(let replay), _): self.onInspected(replay, self.fetchOutcome(outcome, replay.item.record.name))
        case (.turned, .changes(let page)): self.onLogTurned(page.extent)
        case (.turned, .kept): self.onLogTurned(self.changeLog.extent)
        case (.trimmed, _): self.changeLog.endTrim()
        case (.flush(let flush), .changes(let page)): flush.end = page.extent.end
        case (.feed(let question, let start), .changes(let page)): self.answer(question, page, from: start)
        case (.page(let remote, let epoch), .changes(let page)): self.onPage(page, of: epoch, for: remote)
        default: break
        }
    }

    // MARK: - Timers

    /// Advances the change log, the feeds and all links. Called on every tick. Without regions or feed readers, it
    /// returns after the first check.
    mutating func continueRegions() {
        let state = self.regions
        guard
            !state.staged.records.isEmpty || self.changeLog.isInUse || !state.connections.isEmpty
                || state.invitation != nil
        else { return }
        self.continueLog()
        self.continueFeeds()
        self.continueStanding()
        self.continueSurveys()
        self.continueInvitation()
        self.continueRemoval()
        for remote in state.remotes {
            self.continueComparison(with: remote)
            self.continueOutbox(of: remote)
        }
        self.continueInbox()
        self.continueBarriers()
        if state.toldTables != self.buckets.table.hash ^ self.access.spread.table.hash { self.tellTables() }
        guard self.now.instant >= state.secondAt else { return }
        state.secondAt = self.now.instant.advanced(by: .seconds(1))
        self.applyLinksOff()
        self.continueConnections()
        self.noteOutages()
        if var own = state.own, !self.ringChange.banned.allSatisfy(own.banned.contains) {
            own.banned = self.ringChange.banned.sorted()
            self.learn([own])
        }
        self.keepRegions()
        self.beat(to: self.peers.reachable)
    }

    // MARK: - The table

    /// Merges region records into the staged table. They come into force once they are on disk.
    mutating func learn(_ records: [RegionRecord]) {
        var hasNews = false
        for record in records.prefix(RegionRecord.countMax)
        where self.regions.staged.merge(sorted: [record.merged(with: record)]) {
            hasNews = true
        }
        if hasNews { self.keepRegions() }
    }

    /// Writes the `RegionDocument` if it has changed.
    mutating func keepRegions() {
        let state = self.regions
        guard state.keeping == nil, !state.staged.records.isEmpty || self.changeLog.isInUse else { return }
        for remote in state.remotes {
            remote.note.position = remote.outbox.acknowledged
            remote.note.oldest = remote.oldest
        }
        let document = RegionDocument(
            name: state.name, table: state.staged.records, incarnations: state.incarnations, losses: state.losses,
            watchedFor: self.watchedParts,
            notes: state.remotes.map(\.note), fills: state.fills.entries)
        guard document != state.kept else { return }
        let tag = self.diskTag(.region(.kept(document)))
        state.keeping = tag.rawValue
        self.store(.keep(tag, document: .regions, document.fieldBytes))
    }

    private mutating func onKept(_ document: RegionDocument) {
        let state = self.regions
        let hasNews = state.table.merge(sorted: document.table)
        if hasNews || state.kept == nil { state.secondAt = self.now.instant }
        state.kept = document
        state.keeping = nil
        if hasNews { self.followTable() }
        guard state.table == state.staged else { return self.keepRegions() }
        for target in state.operators { self.answer(target, .done) }
        state.operators = []
    }

    private mutating func followTable() {
        let state = self.regions
        for remote in state.remotes {
            remote.record = state.table[remote.record.name] ?? remote.record
            remote.note.nodes.removeAll { remote.record.banned.contains($0.member.node) }
            for connection in remote.connections {
                if let hello = connection.hello { _ = self.admits(hello, over: connection) }
            }
            if remote.record.isRemoved {
                self.event(.region(remote.record.region, "was removed"))
                self.event(.linkChanged(LinkChange(kind: .removed, region: remote.record.region)))
            }
        }
        if let cause = state.removal, !state.remotes.isEmpty {
            self.event(.region(state.name, "was removed and continues as a standalone cluster (cause: \(cause.word))"))
            self.event(.linkChanged(LinkChange(kind: .removed, region: state.name)))
        }
        for record in state.remoteRecords where state[record.name] == nil {
            self.event(.region(record.region, "is linked"))
            self.event(.linkChanged(LinkChange(kind: .linked, region: record.region)))
        }
        let options = self.options.regions
        state.remotes = state.remoteRecords.map { record in
            var note = RegionNote(region: record.name)
            note.nodes = state.inheritedNodes.removeValue(forKey: record.name) ?? []
            return state[record.name] ?? RemoteRegion(record, note, options: options)
        }
        for node in self.peers.reachable + self.remoteNodes where node != self.me { self.tellTable(to: node) }
    }

    mutating func tellTable(to node: NodeID) {
        let records = self.regions.table.records
        guard !records.isEmpty else { return }
        if self.regions.connection(to: node) == nil, !self.remoteNodes.contains(node) {
            // These precede the table, or a member would treat a new link as already filled, and admit older disks.
            self.tellFills(to: node)
            self.tellRemoteNodes(to: node)
        }
        self.tell(node, .table(region: self.regions.name, records))
    }

    /// Sends the table of regions and a heartbeat to a member, which may be new or may have missed updates.
    mutating func greetWithRegions(_ node: NodeID) {
        self.tellTable(to: node)
        self.beat(to: [node])
    }
}
