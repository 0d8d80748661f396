import GyreBase
import GyreCausality
import GyreMessages
import GyreNode
import NIOCore

/// A put of a key that is written only once. Its value is its key.
struct ClientWrite {
    let name: ObjectName
    /// The cluster that accepted the write. Nil until that is known, or if the operator did not intend that cluster to
    /// exist.
    var origin: IntendedCluster?
    /// The ID of the node that acknowledged it, if that node had one.
    var clusterID: ClusterID?
    var isAcknowledged = false
    var wasReadBack = false
}

/// Clients that write through every machine, and read their acknowledged writes at the end.
extension IdentityWorld {
    private static let requestTimeout = TimeSpan.seconds(2)
    private static let readRoundsMax = 60

    func onClientWakes() throws(Violation) {
        guard self.isServing else { return }
        self.queue.schedule(.clientWakes, after: .milliseconds(self.clientRandom.within(1...200)))
        guard let machine = self.machines.randomElement(using: &self.clientRandom), machine.process != nil,
            self.queue.now >= machine.servesFrom
        else { return }
        let index = self.writes.count
        guard let name = try? ObjectName(bucket: ByteBuffer(string: "b"), key: ByteBuffer(string: "k\(index)")) else {
            preconditionFailure("a short key was refused")
        }
        self.writes.append(ClientWrite(name: name, origin: machine.setup.cluster))
        self.writeIndices[name] = index
        let id = RequestID(client: 1, sequence: UInt64(index + 1))
        // A wiped node that has founded its own cluster can take a write only with W = 1.
        let isAlone = machine.setup.cluster == nil && machine.process?.node.ringOwners.count == 1
        let request = PutRequest(id: id, name: name, seen: .blind, value: name.key, writes: isAlone ? .one : .standard)
        try self.ask(machine, .put(request), about: index)
    }

    func onReply(_ response: ClientResponse, to address: ReplyAddress, from machine: IdentityMachine) {
        let index = Int(address.request)
        if case .stored = response {
            self.writes[index].isAcknowledged = true
            self.writes[index].clusterID = machine.clusterID
            self.mark(.writeStored)
        } else if case .found(let record) = response, let siblings = try? Siblings(encoded: record) {
            let name = self.writes[index].name
            if siblings.versions.contains(where: { $0.value == name.key }) { self.writes[index].wasReadBack = true }
        }
    }

    /// INV 1: every acknowledged write can be read in the cluster that acknowledged it.
    ///
    /// Reads are retried, because hints may still be in flight, and a cluster may have permanently lost a member.
    func readAcknowledgedWrites() throws(Violation) {
        var unread = self.writes.indices.filter { self.writes[$0].isAcknowledged }
        for round in 0..<Self.readRoundsMax where !unread.isEmpty {
            for index in unread {
                let write = self.writes[index]
                let members = self.machines.filter { machine in
                    write.clusterID.map { $0 == machine.clusterID } ?? (machine.setup.cluster == write.origin)
                }
                guard let machine = members.randomElement(using: &self.clientRandom) else { continue }
                let request = GetRequest(name: write.name, reads: round % 2 == 0 ? .standard : .one)
                try self.ask(machine, .get(request), about: index)
            }
            try self.run(for: .milliseconds(500))
            unread.removeAll { self.writes[$0].wasReadBack }
        }
        guard let first = unread.first else { return }
        throw Violation(
            "INV 1",
            "acknowledged writes cannot be read (\(unread.count) in total, such as k\(first)): \(self.stateOfMachines)")
    }

    private func ask(_ machine: IdentityMachine, _ request: ClientRequest, about index: Int) throws(Violation) {
        let address = ReplyAddress(connection: 1, request: UInt64(index))
        try self.feed(machine, .client(address, request, timeout: Self.requestTimeout))
    }
}
