import GyreBase
import GyreCausality
import GyreMessages
import GyreNode
import GyreRing
import GyreStorage
import NIOCore

/// Injected bugs that alter messages and responses. Those that alter disk requests are in `SimDisk`.
extension SimWorld {
    /// A message that is delivered to a substitute node, which replies in the name of the intended one.
    struct Redirection {
        /// The node that receives the message.
        let substitute: Int
        /// The intended recipient.
        let original: NodeID
        /// Whether the substitute is also an intended recipient, and so replies twice.
        let answersForBoth: Bool
        /// The number of replies so far.
        var answers = 0
    }

    /// Identifies a message that awaits a reply.
    struct RedirectionKey: Hashable {
        /// The index of the node that sent the request.
        let node: Int
        /// The tag of the request.
        let tag: UInt64
    }

    /// Returns the node to which a message is actually delivered.
    func misdirected(_ message: PeerMessage, from index: Int, to intended: Int) -> Int {
        guard let bug = self.options.plantedBug, bug == .twoReplicasOnOneNode || bug == .skipWrapAround else {
            return intended
        }
        let tag: UInt64
        let name: ObjectName
        switch message {
        case .replicate(let number, let object, _, _, _), .fetch(let number, let object, _):
            (tag, name) = (number, object)
        default: return intended
        }
        guard let ring = self.nodes[index].incarnation?.node.ring else { return intended }
        let partition = ring.partition(of: name.token)
        let owners = Array(ring.owners(of: partition))
        guard owners.last == self.nodes[intended].id else { return intended }
        let substitute: Int?
        if bug == .twoReplicasOnOneNode {
            substitute = self.nodes.firstIndex { $0.id != owners.last && $0.index != index && owners.contains($0.id) }
        } else {
            let isAtEnd = index == 0 && partition.index >= self.plan.partitionCount - self.plan.replicas
            substitute = isAtEnd ? self.nodes.firstIndex { !owners.contains($0.id) } : nil
        }
        guard let substitute else { return intended }
        self.redirections[RedirectionKey(node: index, tag: tag)] = Redirection(
            substitute: substitute, original: self.nodes[intended].id, answersForBoth: bug == .twoReplicasOnOneNode)
        return substitute
    }

    /// Returns the sender that the recipient of a message sees.
    func apparentSender(of message: PeerMessage, from: Int, to: Int) -> NodeID {
        let tag: UInt64
        switch message {
        case .replicated(let number, _), .fetched(let number, _, _): tag = number
        default: return self.nodes[from].id
        }
        let key = RedirectionKey(node: to, tag: tag)
        guard var redirection = self.redirections[key], redirection.substitute == from else {
            return self.nodes[from].id
        }
        redirection.answers += 1
        self.redirections[key] = redirection
        let isForOriginal = !redirection.answersForBoth || redirection.answers % 2 == 0
        return isForOriginal ? redirection.original : self.nodes[from].id
    }

    /// Falsifies a response: it hides one sibling while keeping the full context, or misleads a clear.
    func tampered(_ response: ClientResponse, to operation: ClientOperation) -> ClientResponse {
        if self.options.plantedBug?.isOfClears ?? false { return self.tamperedForClear(response) }
        if self.options.plantedBug == .trustEntries, case .queried(let page) = response {
            return .queried(self.unconfirmed(page))
        }
        if self.options.plantedBug == .skipTermCheck, case .queried(let page) = response {
            return .queried(self.withStaleTerms(page))
        }
        guard self.options.plantedBug == .contextTooWide, case .found(let bytes) = response,
            let siblings = try? Siblings(encoded: bytes), siblings.versions.count > 1,
            let fewer = Siblings(context: siblings.context, versions: Array(siblings.versions.dropLast()))
        else { return response }
        return .found(record: fewer.encoded)
    }

    /// Resends the last write that each of two nodes forwarded to the other, over their current connection.
    func forwardAgain(_ a: Int, _ b: Int) {
        for (from, to) in [(a, b), (b, a)] {
            guard let bytes = self.handedOn.removeValue(forKey: [from, to]) else { continue }
            let connection = self.connections.number(at: from, to: to)
            self.queue.schedule(
                .frame(from: from, to: to, connection: connection, bytes), after: .milliseconds(500))
        }
    }
}
