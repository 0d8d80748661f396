import GyreBase
import GyreMembership
import GyreMessages
import GyreNode
import GyreRedis
import GyreWire
import Logging
import NIOCore

/// Opening and closing links, and the messages that travel over them.
extension NodeShell {
    /// Opens a link to `address`, unless one is open or being opened, or the address is this node's own.
    func dial(_ address: PeerAddress) {
        guard self.stop == nil, address != self.identity.address, self.linksByAddress[address] == nil else {
            self.linksByAddress[address]?.checkHandshake(at: self.now.instant)
            return
        }
        let link = PeerLink(address: address, shell: self)
        self.linksByAddress[address] = link
        let contexts = self.encryption(to: address)
        self.connect(link, to: address, encryptedBy: contexts, timeout: self.limits.connectTimeout) { error in
            self.noteDialFailed(address, error)
            link.end()
        }
    }

    /// Registers `link` after its handshake. It replaces any older link to the same node, which may be half-open.
    func linkOpened(_ link: PeerLink, to node: NodeID) {
        self.dialFaults[link.address] = nil
        let older = self.links[node]
        self.links = self.links.with(link, to: node)
        self.log.debug(
            "connected to peer \(self.called(node))", metadata: ["peer": "\(node)", "address": "\(link.address)"])
        self.deliver(.peerUp(node, link.address))
        self.redis.onPeerUp(node)
        older?.close()
    }

    /// Redials peers that claim a new address, and resolves the seeds again. Called once a second.
    func continueDials() {
        self.foreignNodes = []
        self.dialClaims()
        self.resolveSeedsAgain()
    }

    /// Dials each peer whose handshake gave an address other than that of the link to it. Such a peer has either moved
    /// or is running as two processes. Without this dial, one of the two would never hear from this node, and so never
    /// learn of the other. This runs only once a second, because each new link replaces the link to the other process.
    private func dialClaims() {
        for (node, address) in self.peerClaims.values {
            if let link = self.links[node], link.address != address { self.dial(address) }
        }
    }

    /// Removes a closed link. The node is notified only if no newer link has replaced it.
    func linkClosed(_ link: PeerLink, to node: NodeID) {
        guard self.links[node] === link else { return }
        self.links = self.links.with(nil, to: node)
        self.spans?.onLost(node)
        self.log.debug(
            "lost the connection to peer \(self.called(node))",
            metadata: ["peer": "\(node)", "address": "\(link.address)"])
        self.deliver(.peerDown(node))
        self.redis.onPeerDown(node)
    }

    func send(_ message: PeerMessage, to node: NodeID) {
        guard let spans = self.spans else { return self.pass(message, to: node) }
        self.pass(spans.onSend(message, to: node, at: self.now.instant), to: node)
    }

    func pass(_ message: PeerMessage, to node: NodeID) {
        let isTaken = if let link = self.links[node] { link.send(message) } else { self.buffer(message, for: node) }
        if !isTaken { self.counters.peerMessagesDropped += 1 }
    }

    /// Appends a frame that every peer can read. Returns false if the message cannot be encoded.
    func encode(_ message: PeerMessage, into buffer: inout ByteBuffer) -> Bool {
        do throws(WireError) {
            try FrameEncoder.encode(.peer(message), forPreviousRelease: !self.hasAdoptedCurrent, into: &buffer)
            return true
        } catch {
            self.counters.framesUnsendable += 1
            return false
        }
    }

    /// Buffers a message for a peer that has dialed this node and is being dialed back. Returns false if it was not
    /// buffered.
    func buffer(_ message: PeerMessage, for node: NodeID) -> Bool {
        for claim in self.peerClaims.values where claim.node == node {
            if let link = self.linksByAddress[claim.address], link.buffer(message, for: node) { return true }
        }
        return false
    }

    /// Handles a message that arrived on a peer's inbound connection.
    func receive(_ message: PeerMessage, from node: NodeID) {
        self.counters.peerReceived[PeerKind.of(message).rawValue] &+= 1
        if message.isMarker, self.hasSeveralConnections(of: node) {
            // A question about gaps is dropped, because its sender repeats it. A later marker of tombstone collection
            // belongs to a later round, so it replaces the earlier one.
            guard case .tombstones = message else { return }
            self.delayedMarkers.removeAll { $0.node == node }
            return self.delayedMarkers.append((node, message))
        }
        if case .redis(let message) = message { return self.redis.receive(message, from: node) }
        if case .forward(let tag, let milliseconds, .admin(.relay(self.identity.node, let request))) = message {
            return self.ask(request, timeout: .milliseconds(Int64(milliseconds))) {
                self.pass(.forwarded(tag: tag, $0), to: node)
            }
        }
        guard let spans = self.spans else { return self.deliver(.peer(node, message)) }
        self.deliver(.peer(node, spans.onReceive(message, from: node, at: self.now.instant)))
    }

    /// Handles a batch that arrived on a peer's inbound connection.
    func receive(_ messages: [PeerMessage], from node: NodeID) {
        for index in messages.indices { self.counters.peerReceived[PeerKind.of(messages[index]).rawValue] &+= 1 }
        guard let spans = self.spans else { return self.deliver(.batch(node, messages)) }
        self.deliver(.batch(node, messages.map { spans.onReceive($0, from: node, at: self.now.instant) }))
    }

    /// Whether a peer has several inbound connections. An older one may then still carry unread messages.
    private func hasSeveralConnections(of node: NodeID) -> Bool { self.peerClaims.values.count { $0.node == node } > 1 }

    /// Delivers each delayed marker of tombstone collection once all earlier messages from its peer have been
    /// delivered.
    func releaseMarkers() {
        for (node, message) in self.delayedMarkers where !self.hasSeveralConnections(of: node) {
            self.deliver(.peer(node, message))
        }
        self.delayedMarkers.removeAll { !self.hasSeveralConnections(of: $0.node) }
    }

    /// Dials a peer that has connected to this node, because replies to it need an outbound link.
    func dialBack(_ node: NodeID, _ address: PeerAddress) {
        if self.links[node] == nil, node != self.identity.node, !self.foreignNodes.contains(node) {
            self.dial(address)
        }
    }

    /// Whether a connection from `remote` is the other end of one of this node's own dials.
    func isLocalDial(from remote: SocketAddress?) -> Bool {
        guard let remote else { return false }
        return self.linksByAddress.values.contains { $0.localAddress == remote }
    }
}
