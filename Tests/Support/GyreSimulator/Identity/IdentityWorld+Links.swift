import GyreBase
import GyreMembership
import GyreMessages
import GyreNode
import GyreWire
import NIOCore

/// Connections as the server has them: each carries messages one way, only its dialler checks the cluster ID, and the listener
/// dials back.
///
/// This file duplicates rules of the shell. Update it when they change in `GyreServer/Peers` or
/// `NodeShell+ClusterID.swift`.
extension IdentityWorld {
    enum LinkEvent {
        /// The dialler's hello arrives at the address.
        case hello
        case welcome(Welcome)
        /// A message arrives, with the cluster ID that its sender had when it was sent.
        case frame(ByteBuffer, ClusterID?)
        /// The dialler notices that the connection is gone.
        case endsAtDialler
        /// The listener notices that the connection is gone.
        case endsAtListener
    }

    private static let connectTimeout = TimeSpan.seconds(2)

    func take(_ event: LinkEvent, on link: DialledLink) throws(Violation) {
        switch event {
        case .hello: self.onHello(link)
        case .welcome(let welcome): try self.onWelcome(welcome, on: link)
        case .frame(let bytes, let id): try self.onFrame(bytes, of: id, on: link)
        case .endsAtDialler:
            guard self.isOpenAtDialler(link) else { return }
            self.closeAtDialler(link)
            if let peer = link.peer { try self.feed(self.machines[link.dialler], .peerDown(peer)) }
        case .endsAtListener:
            if let index = link.listener { self.machines[index].process?.inbound.removeAll { $0 === link } }
        }
    }

    // MARK: - The handshake

    func dial(_ address: PeerAddress, from machine: IdentityMachine) {
        guard let process = machine.process, address != machine.setup.address,
            !process.outbound.contains(where: { $0.address == address })
        else { return }
        let link = DialledLink(from: machine, to: address)
        process.outbound.append(link)
        self.queue.schedule(.link(link, .hello), after: self.links.drawLatency() * 3)
    }

    /// Runs once a second. Clears `foreignNodes`, and dials any peer whose inbound connection announces a different
    /// address than the outbound link to it uses.
    func continueDials(of machine: IdentityMachine, _ process: IdentityMachine.Process) {
        process.foreignNodes = []
        for origin in process.inbound.map(\.origin) {
            guard let link = process.link(to: origin.node), link.address != origin.address else { continue }
            self.dial(origin.address, from: machine)
        }
    }

    private func onHello(_ link: DialledLink) {
        guard self.isOpenAtDialler(link) else { return }
        let dialler = self.machines[link.dialler]
        guard let listener = self.machines.first(where: { $0.process != nil && $0.setup.address == link.address }),
            let process = listener.process
        else { return self.queue.schedule(.link(link, .endsAtDialler), after: self.links.drawLatency()) }
        guard self.links.joins(dialler.index, listener.index) else {
            return self.queue.schedule(.link(link, .endsAtDialler), after: Self.connectTimeout)
        }
        let replyAt = self.queue.now.advanced(by: self.links.drawLatency())
        let mayDialBack = process.link(to: dialler.id) == nil && !process.foreignNodes.contains(dialler.id)
        link.listener = listener.index
        process.inbound.append(link)
        if mayDialBack { self.dial(link.origin.address, from: listener) }
        let reply = HelloReply(
            Welcome(
                protocolVersion: FormatVersion.current.rawValue, cluster: "simulated", node: listener.id,
                clusterID: process.node.clusterID,
                missingOwner: process.node.missingOwner(at: link.origin.address, for: dialler.id)))
        if let welcome = reply.accepted { self.queue.schedule(.link(link, .welcome(welcome)), at: replyAt) }
    }

    private func onWelcome(_ welcome: Welcome, on link: DialledLink) throws(Violation) {
        let machine = self.machines[link.dialler]
        guard self.isOpenAtDialler(link), let process = machine.process else { return }
        if let input = self.presented(welcome, from: link.address, to: machine, process) {
            try self.feed(machine, input)
        }
        guard machine.process === process else { return }
        if let mismatch = process.node.mismatch(with: welcome), !self.overlooks(mismatch, on: link, welcome, process) {
            if case .different = mismatch { self.mark(.foreignClusterRefused) }
            if case .peerHasNone = mismatch {
                // The peer learns this node's cluster ID only from a welcome, so force it to reconnect.
                self.closeAtListener(process.inboundBeforeID.filter { $0.origin.node == welcome.node }, process)
            }
            process.foreignNodes.append(welcome.node)
            return self.closeAtDialler(link)
        }
        // If there are two links to one node, keep the newer one. The node is not told that the older one closed.
        if let older = process.link(to: welcome.node) { self.closeAtDialler(older) }
        link.peer = welcome.node
        for (node, message) in link.buffered where node == welcome.node { try self.send(message, on: link) }
        link.buffered = []
        try self.feed(machine, .peerUp(welcome.node, link.address))
    }

    // MARK: - Messages

    func send(_ message: PeerMessage, from machine: IdentityMachine, to node: NodeID) throws(Violation) {
        guard let process = machine.process else { return }
        if let link = process.link(to: node) { return try self.send(message, on: link) }
        guard let origin = process.inbound.last(where: { $0.origin.node == node })?.origin,
            let link = process.outbound.first(where: { $0.address == origin.address && $0.peer == nil })
        else { return }
        link.buffered.append((node, message))
    }

    private func send(_ message: PeerMessage, on link: DialledLink) throws(Violation) {
        guard let listener = link.listener, self.links.passes(from: link.dialler, to: listener)
        else { return }
        var bytes = ByteBuffer()
        do { try FrameEncoder.encode(message, into: &bytes) } catch {
            throw Violation("wire", "node \(link.dialler) created a message that cannot be encoded: \(error)")
        }
        self.hash.record(bytes)
        link.lastArrival = max(link.lastArrival, self.queue.now.advanced(by: self.links.drawLatency()))
        self.queue.schedule(.link(link, .frame(bytes, self.machines[link.dialler].clusterID)), at: link.lastArrival)
    }

    private func onFrame(_ bytes: ByteBuffer, of id: ClusterID?, on link: DialledLink) throws(Violation) {
        guard let index = link.listener, !link.dropsFrames,
            self.machines[index].process?.inbound.contains(where: { $0 === link }) ?? false
        else { return }
        var decoder = FrameDecoder(handshakeDone: true)
        decoder.append(bytes)
        guard case .peer(let message) = try? decoder.next() else {
            throw Violation("wire", "node \(index) cannot decode a message from node \(link.dialler)")
        }
        try self.checkMessage(from: link.dialler, of: id, to: self.machines[index])
        try self.feed(self.machines[index], .peer(link.origin.node, message))
    }

    // MARK: - Closing

    /// Closes the connections to and from all nodes except `peers`. The node is notified after its current step.
    func disconnect(_ machine: IdentityMachine, except peers: [NodeID]) {
        guard let process = machine.process else { return }
        for link in process.outbound {
            link.buffered.removeAll { !peers.contains($0.node) }
            guard let peer = link.peer, !peers.contains(peer) else { continue }
            self.closeAtDialler(link)
            self.schedule(.input(.peerDown(peer)), at: machine, after: .zero)
        }
        self.closeAtListener(process.inbound.filter { !peers.contains($0.origin.node) }, process)
        process.inboundBeforeID = process.inbound
    }

    /// Breaks a connection. Each end notices after a separate random delay in the range `milliseconds`.
    func breakLink(_ link: DialledLink, within milliseconds: ClosedRange<Int64>) {
        for event in [LinkEvent.endsAtDialler, .endsAtListener] {
            let time = self.queue.now.advanced(by: .milliseconds(self.faultRandom.within(milliseconds)))
            self.queue.schedule(.link(link, event), at: max(time, link.lastArrival))
        }
    }

    private func isOpenAtDialler(_ link: DialledLink) -> Bool {
        self.machines[link.dialler].process?.outbound.contains { $0 === link } ?? false
    }

    private func closeAtListener(_ links: [DialledLink], _ process: IdentityMachine.Process) {
        for link in links {
            guard let index = process.inbound.firstIndex(where: { $0 === link }) else { continue }
            process.inbound.remove(at: index)
            self.queue.schedule(.link(link, .endsAtDialler), after: self.links.drawLatency())
        }
    }

    /// Closes the dialler's end of a link. The listener still receives the frames that were already sent.
    private func closeAtDialler(_ link: DialledLink) {
        self.machines[link.dialler].process?.outbound.removeAll { $0 === link }
        let time = self.queue.now.advanced(by: self.links.drawLatency())
        self.queue.schedule(.link(link, .endsAtListener), at: max(time, link.lastArrival))
    }
}
