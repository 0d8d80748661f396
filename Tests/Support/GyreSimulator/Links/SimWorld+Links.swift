import GyreBase
import GyreCausality
import GyreMessages
import GyreNode
import GyreRedis
import GyreWire
import NIOCore

/// Messages between nodes, and the connections that carry them.
extension SimWorld {
    /// Sends a message, encoded as the bytes that a socket would carry.
    func send(_ message: PeerMessage, from index: Int, to node: NodeID) throws(Violation) {
        guard let intended = self.indexByID[node], intended != index else { return }
        if case .replicate(let tag, _, _, _, _) = message, tag == 0 { self.marks[.readRepaired, default: 0] += 1 }
        if case .exchange(_, _, _, let question) = message { self.noteExchange(question) }
        if case .forward = message { self.marks[.forwarded, default: 0] += 1 }
        if case .transaction(_, .recover) = message { self.mark(.recovered) }
        if self.redirectsToFillingNode(message, from: index, to: intended) { return }
        guard let message = self.forged(self.outdated(message, from: index), from: index, to: intended),
            let message = self.withBallotBug(message, from: index, to: intended)
        else { return }
        if self.answersUncompared(message, from: index, to: intended) { return }
        if self.answersForOldOwner(message, from: index, to: intended) { return }
        let target = self.misdirected(message, from: index, to: intended)
        let connection = self.connections.number(at: index, to: target)
        guard connection != 0 else { return }
        var bytes = ByteBuffer()
        let isForPrevious = self.nodes[index].incarnation?.node.hasAdoptedCurrent == false
        do {
            try FrameEncoder.encode(.peer(self.misquoted(message)), forPreviousRelease: isForPrevious, into: &bytes)
        } catch {
            throw Violation("wire", "node \(index) created a message that cannot be encoded: \(error)")
        }
        // The previous release has no form for this message.
        guard bytes.readableBytes > 0 else { return }
        self.trace?.onMessage(message, from: index, to: target, hasArrived: false)
        self.tally?.add(message, from: index, to: target)
        if self.messageFilter?.intercepts(message, from: self.nodes[index], to: self.nodes[target]) ?? false { return }
        self.hash.record(UInt64(index) << 32 | UInt64(target))
        self.hash.record(bytes)
        self.arrivals.removeAll(keepingCapacity: true)
        if self.options.plantedBug == .forwardAgain, case .forward(_, _, .write) = message {
            self.handedOn[[index, target]] = bytes
        }
        if case .clocks = message { return self.sendClocks(bytes, from: index, to: target, connection) }
        if case .clockProbe = message { return self.sendClocks(bytes, from: index, to: target, connection) }
        if case .tombstones = message { return self.sendInOrder(bytes, from: index, to: target, connection) }
        self.links.send(from: index, to: target, at: self.queue.now, arrivals: &self.arrivals)
        self.duplicatedForwards.noteSent(
            message, frame: bytes, from: index, to: target, isDuplicated: self.arrivals.count > 1)
        self.withhold(message, from: index, to: target)
        self.spreadCut(message)
        self.resumeEarly(message, from: index, to: node)
        if case .redis = message, self.plan.keepsPublishOrder {
            let last = self.lastArrivals[index * self.nodes.count + target]
            self.arrivals = self.arrivals.map { max($0, last) }
        }
        for time in self.arrivals {
            self.lastArrivals[index * self.nodes.count + target] = max(
                self.lastArrivals[index * self.nodes.count + target], time)
            self.queue.schedule(.frame(from: index, to: target, connection: connection, bytes), at: time)
        }
    }

    /// The injected bug `digestBeforeGrant`: answers a lock request with the record that was stored when the request
    /// was sent.
    private func outdated(_ message: PeerMessage, from index: Int) -> PeerMessage {
        guard self.options.plantedBug == .digestBeforeGrant else { return message }
        switch message {
        case .lock(.acquireAndRead(let tag, _, let name)), .lock(.acquire(let tag, _, let name)):
            self.redis.earlyReads[tag] = self.nodes.map { $0.disk.siblings(name) }
        case .fetched(let tag, _, _):
            guard let earlyRead = self.redis.earlyReads[tag]?[index] else { break }
            return .fetched(tag: tag, earlyRead.isEmpty ? .absent : .record(earlyRead.encoded))
        default: break
        }
        return message
    }

    func onFrame(from: Int, to: Int, connection: UInt64, _ bytes: ByteBuffer) throws(Violation) {
        guard self.nodes[to].incarnation != nil else { return }
        guard self.connections.number(at: to, to: from) == connection else {
            self.marks[.staleConnection, default: 0] += 1
            return
        }
        let message = try self.arrive(bytes, from: from, at: to)
        if self.duplicatedForwards.isWithdrawn(message, frame: bytes, from: from) { return }
        if self.plan.batchesMessages, message.mayBeBatched {
            return try self.deliverBatch(beginningWith: message, from: from, to: to, connection: connection)
        }
        if case .redis(let message) = message {
            return self.nodes[to].incarnation?.redis?.service.receive(message, from: self.nodes[from].id) ?? ()
        }
        if case .replicate(let tag, let name, let record, _, _) = message, tag == 0 {
            self.nodes[to].disk.noteRepair(record, of: name)
        }
        try self.receive(message, from: from, as: self.apparentSender(of: message, from: from, to: to), at: to)
        try self.forgeAnswers(to: message, from: from, at: to)
    }

    /// Decodes a frame, and records its arrival.
    func arrive(_ bytes: ByteBuffer, from: Int, at to: Int) throws(Violation) -> PeerMessage {
        self.told?.peerBytes += bytes.readableBytes
        guard case .peer(let message) = try self.decode(bytes, from: from, at: to) else {
            throw Violation("wire", "node \(from) sent a frame that is not a peer message")
        }
        self.hash.record(UInt64(to))
        self.trace?.onMessage(message, from: from, to: to, hasArrived: true)
        return message
    }

    func decode(_ bytes: ByteBuffer, from: Int, at to: Int) throws(Violation) -> Frame? {
        var decoder = FrameDecoder(handshakeDone: true)
        decoder.append(bytes)
        do { return try decoder.next() } catch {
            throw Violation("wire", "node \(to) cannot decode a message from node \(from): \(error)")
        }
    }

    func onConnect(_ from: Int, _ to: Int, incarnation: UInt64) throws(Violation) {
        guard self.nodes[from].incarnationNumber == incarnation, self.nodes[from].incarnation != nil,
            self.nodes[to].incarnation != nil,
            self.links.joins(from, to), !self.connections.isWhole(from, to), self.isWelcome(from, at: to),
            try self.acceptFormats(self.nodes[from], self.nodes[to]), try self.compareClusterIDs(from, to)
        else { return }
        for (node, other) in [(from, to), (to, from)] where self.connections.number(at: node, to: other) != 0 {
            if self.plan.replacesConnections {
                self.mark(.connectionReplaced)
                continue
            }
            self.connections.close(at: node, to: other)
            try self.feed(node, .peerDown(self.nodes[other].id))
        }
        // Either node may have crashed at a ring change step while it handled `peerDown`.
        guard self.nodes[from].incarnation != nil, self.nodes[to].incarnation != nil else { return }
        self.connections.connect(from, to)
        self.forwardAgain(from, to)
        try self.feed(from, .peerUp(self.nodes[to].id, self.nodes[to].address))
        guard self.connections.isWhole(from, to) else { return }
        try self.feed(to, .peerUp(self.nodes[from].id, self.nodes[from].address))
    }
}
