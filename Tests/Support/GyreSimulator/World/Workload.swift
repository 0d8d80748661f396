import BitCollections
import GyreBase
import GyreCausality
import GyreMessages
import NIOCore

/// One operation of a simulated client, from its first attempt to its end.
struct ClientOperation: Sendable {
    enum Kind: Sendable {
        case put(write: UInt64)
        case delete
        case get
        case bucketSet
        case list
        case clear
        case access
    }

    /// The index of the client, or nil for the final reads of a run.
    let client: Int?
    let kind: Kind
    /// The key's index.
    let key: Int
    let request: ClientRequest
    /// The index of the node that receives the request.
    let node: Int
    /// Counts the attempts; 1 for the first.
    var attempt = 1
    /// Whether the client has its answer, or has given up.
    var isOver = false
    /// Whether some attempt may have taken effect although it was not acknowledged.
    var isUncertain = false
    /// Whether the current attempt reached a machine that was down.
    var isUnheard = false
    /// The writes of the key that were acknowledged before this operation began.
    var before: [Acknowledged] = []
    /// The number of puts of the key that had reached a disk before this operation began.
    var putsBefore = 0
    /// The key's count in `SimWorld.handedOver` when this operation began.
    var handedOverBefore = 0
    /// For a delete, the writes that its causal context covers. An acknowledged delete must have removed them.
    var declared = BitSet()
    /// The listing to which this page request belongs.
    var listing: Listing?
    /// The query to which this page request belongs.
    var query: SimQuery?
    /// The user who sends the request. Nil means unrestricted access.
    var user: UserName?
    /// The rights that the operation revokes.
    var takes: [SimRight] = []
}

/// The state of one simulated client.
struct SimClient: Sendable {
    /// The client's own random stream.
    var random: SeededRandom
    /// The client's number in request IDs.
    let id: UInt64
    /// The number of writes that the client has made.
    var sequence: UInt64 = 0
    /// The contexts that gets have returned for each key, newest last.
    var contexts: [[VersionVector]]

    /// The maximum number of contexts remembered per key.
    static let contextsMax = 4

    /// Remembers a context.
    mutating func learn(_ context: VersionVector, key: Int) {
        self.contexts[key].append(context)
        if self.contexts[key].count > Self.contextsMax { self.contexts[key].removeFirst() }
    }
}

/// Generates the clients' random operations.
struct Workload: Sendable {
    /// The objects that all clients share.
    let names: [ObjectName]
    var clients: [SimClient]
    /// Counts the writes of all clients. Each write's value begins with its unique number.
    private var writes: UInt64 = 0
    private let plan: SimulationPlan

    init(plan: SimulationPlan, keys: [String], random: SeededRandom) {
        self.plan = plan
        var names: [ObjectName] = []
        for key in keys {
            guard let name = try? ObjectName(bucket: ByteBuffer(string: plan.bucket), key: ByteBuffer(string: key))
            else {
                preconditionFailure("a key of \(key.utf8.count) bytes was let in")
            }
            names.append(name)
        }
        self.names = names
        self.clients = (0..<plan.clientCount).map { index in
            var clientRandom = random.split("client", index: UInt64(index))
            let id = clientRandom.next()
            return SimClient(random: clientRandom, id: id, contexts: Array(repeating: [], count: names.count))
        }
    }

    /// The pause before the next operation of `client`.
    mutating func drawPause(_ client: Int) -> TimeSpan {
        let mean = self.plan.thinkTime.nanoseconds
        return TimeSpan(nanoseconds: self.clients[client].random.within(mean / 4...mean * 7 / 4))
    }

    /// Draws the next operation of `client`, and counts its coverage marks in `marks`.
    mutating func drawOperation(_ client: Int, marks: inout [CoverageMark: UInt64]) -> ClientOperation {
        let key = Int(self.clients[client].random.below(UInt64(self.names.count)))
        let node = Int(self.clients[client].random.below(UInt64(self.plan.machineCount)))
        let roll = self.clients[client].random.below(100)
        if roll < self.plan.getPercent {
            let reads = self.drawSize(client)
            return ClientOperation(
                client: client, kind: .get, key: key,
                request: .get(
                    GetRequest(name: self.names[key], reads: reads, primaryReads: self.drawPrimaries(client))),
                node: node)
        }
        self.clients[client].sequence += 1
        let id = RequestID(client: self.clients[client].id, sequence: self.clients[client].sequence)
        let writes = self.drawSize(client)
        let seen = self.drawSeen(client, key: key, marks: &marks)
        // A query can be checked for a missing key only if no client deletes that key.
        let mayDelete = !self.plan.queries || key % 2 == 1
        if mayDelete, roll < self.plan.getPercent + self.plan.deletePercent {
            return ClientOperation(
                client: client, kind: .delete, key: key,
                request: .delete(DeleteRequest(id: id, name: self.names[key], seen: seen, writes: writes)), node: node)
        }
        self.writes += 1
        var value = ByteBuffer()
        value.writeInteger(self.writes)
        value.writeRepeatingByte(UInt8(truncatingIfNeeded: self.writes), count: Int(self.writes % 64))
        return ClientOperation(
            client: client, kind: .put(write: self.writes), key: key,
            request: .put(
                PutRequest(
                    id: id, name: self.names[key], seen: seen, value: value,
                    metadata: self.plan.queries ? SimTerms.metadata(key: key, write: self.writes) : .none,
                    writes: writes,
                    primaryWrites: self.drawPrimaries(client))),
            node: node)
    }

    /// Half of the gets and puts exclude fallback nodes, so that their quorum guarantees can be checked.
    private mutating func drawPrimaries(_ client: Int) -> QuorumSize {
        guard self.plan.isSloppy else { return .standard }
        return self.clients[client].random.chance(1, in: 2) ? .matching : .standard
    }

    private mutating func drawSize(_ client: Int) -> QuorumSize {
        switch self.clients[client].random.below(10) {
        case 0: .one
        case 1: .quorum
        case 2: .all
        case 3: .count(UInt8(1 + self.clients[client].random.below(UInt64(self.plan.replicas))))
        default: .standard
        }
    }

    private mutating func drawSeen(_ client: Int, key: Int, marks: inout [CoverageMark: UInt64]) -> Seen {
        let roll = self.clients[client].random.below(100)
        if roll < 20 { return .overwrite }
        if roll < 30 { return .blind }
        let known = self.clients[client].contexts[key]
        guard let newest = known.last else { return .given(VersionVector()) }
        guard roll < 50 else { return .given(newest) }
        marks[.staleContextUsed, default: 0] += 1
        return .given(known[Int(self.clients[client].random.below(UInt64(known.count)))])
    }
}

extension QuorumSize {
    /// The number of replicas that this size requires when N is `replicas`.
    func count(of replicas: Int, standard: Int) -> Int {
        switch self {
        case .standard: standard
        case .one: 1
        case .quorum: replicas / 2 + 1
        case .all: replicas
        case .count(let count): min(Int(count), replicas)
        case .matching: 0
        }
    }
}
