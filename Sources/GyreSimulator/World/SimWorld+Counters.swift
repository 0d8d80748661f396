import GyreBase
import GyreCausality
import GyreMessages
import GyreNode
import NIOCore

/// Numbers that clients add 1 to, through any nodes and under every fault.
struct SimCounters {
    /// One of them, with what became of its increments.
    struct One {
        let name: ObjectName
        /// Increments that were acknowledged.
        var stored = 0
        /// All that were sent but for those that had no effect for certain.
        var sent = 0
    }

    /// One increment.
    struct Step {
        let place: Int
        let node: Int
        var isSent = false
    }

    var all: [One]
    var random: SeededRandom
    var steps: [Step] = []

    init(random: SeededRandom) {
        self.all = (0..<3).compactMap { number in
            (try? ObjectName(bucket: ByteBuffer(string: "counters"), key: ByteBuffer(string: "c\(number)"))).map {
                One(name: $0)
            }
        }
        self.random = random
    }
}

extension SimWorld {
    /// The connection that answers about counters go to; no client has it.
    static let counterConnection = UInt64.max - 2
    private static let countTimeout = TimeSpan.seconds(1)

    /// Adds to a counter, and goes on while clients are served.
    func onCount() throws(Violation) {
        guard self.isServing else { return }
        self.queue.schedule(.count, after: .milliseconds(self.counters.random.within(1...200)))
        let node = Int(self.counters.random.below(UInt64(self.plan.machineCount)))
        let place = Int(self.counters.random.below(UInt64(self.counters.all.count)))
        guard self.nodes[node].life != nil else { return }
        // Without a read, as over HTTP; after a read, as a script does with a key that it has not named; or held, as `INCR` does.
        let way = self.counters.random.below(4)
        let number = self.counters.steps.count
        self.counters.steps.append(SimCounters.Step(place: place, node: node))
        guard way > 0 else { return try self.increment(number, seen: .overwrite) }
        let get = GetRequest(name: self.counters.all[place].name, hold: way > 1 ? Self.countID(number) : nil)
        try self.count(.get(get), number)
    }

    private static func countID(_ step: Int) -> RequestID { RequestID(client: .max / 3, sequence: UInt64(step) + 1) }

    private func count(_ request: ClientRequest, _ step: Int) throws(Violation) {
        let address = ReplyAddress(connection: Self.counterConnection, request: UInt64(step))
        try self.feed(self.counters.steps[step].node, .client(address, request, timeout: Self.countTimeout))
    }

    private func increment(_ number: Int, seen: Seen) throws(Violation) {
        let step = self.counters.steps[number]
        // A node may have ended since it answered.
        guard self.nodes[step.node].life != nil else { return }
        self.counters.steps[number].isSent = true
        self.counters.all[step.place].sent += 1
        // Where disks are lost, only a write that all owners have must stay. Elsewhere W leaves owners behind.
        let asksAll = self.plan.faults.contains(.disk) || self.plan.faults.contains(.membership)
        let put = PutRequest(
            id: Self.countID(number), name: self.counters.all[step.place].name, seen: seen,
            value: ByteBuffer(string: "1"), metadata: Tally.adding(1), writes: asksAll ? .all : .standard,
            primaryWrites: asksAll ? .matching : .standard)
        try self.count(.put(put), number)
    }

    /// A node shows a counter, or says what became of an increment.
    func onCountAnswer(_ response: ClientResponse, to address: ReplyAddress) throws(Violation) {
        let number = Int(address.request)
        let step = self.counters.steps[number]
        switch response {
        case .found(let record):
            guard let siblings = try? Siblings(encoded: record) else {
                throw Violation("INV 19", "an unreadable counter")
            }
            try self.increment(number, seen: .given(siblings.context))
        case .notFound(let context): try self.increment(number, seen: .given(context))
        case .stored: self.counters.all[step.place].stored += 1
        case .failed(.unavailable), .failed(.notMember), .failed(.overloaded):
            if step.isSent { self.counters.all[step.place].sent -= 1 }
        default: break
        }
    }

    /// Every acknowledged increment is in the sum, and none is there twice.
    func checkCounters() throws(Violation) {
        for counter in self.counters.all where counter.sent > 0 {
            var merged = Siblings()
            for machine in self.members { merged.merge(machine.disk.siblings(counter.name)) }
            let sum = merged.showingLatest().versions.first.flatMap { Tally.number($0.value) } ?? 0
            guard (counter.stored...counter.sent).contains(Int(sum)) else {
                throw Violation(
                    "INV 19",
                    "\(String(buffer: counter.name.key)) is \(sum) after \(counter.stored) acknowledged increments of \(counter.sent)"
                )
            }
            if counter.stored > 0 { self.mark(.counted) }
        }
    }
}
