import GyreBase
import GyreCausality
import GyreMessages
import GyreNode
import NIOCore

/// One collection of each type that clients change, through any nodes and under every fault. The hash and the sorted set have a member that is
/// added to, and the list is a queue.
struct SimCollections {
    /// A member, which is added once.
    struct Member {
        var isAdded = false
        /// Somebody has seen it and may have removed it.
        var mayBeGone = false
        var isGone = false
    }

    /// What a client does with a collection that it has read.
    enum Change {
        case add(Int)
        case remove(Int)
        case count
    }

    struct Step {
        let place: Int
        let node: Int
        /// Whether the collection is held meanwhile, and whether all owners must have the write: only then no lost disk excuses anything.
        let isHeld: Bool
        let isSure: Bool
        /// What its node knew of the journal.
        var known: CollectionJournal?
        var change: Change?
        /// What is written where it cannot append.
        var whole: PutRequest?
    }

    static let kinds = [Collection.Kind.set, .hash, .sorted, .list]
    /// The field that is added to.
    static let sum = ByteBuffer(string: "sum")

    let names: [ObjectName]
    /// By collection.
    var members: [[Member]]
    /// Increments that were acknowledged, and all that were sent.
    var counted = Self.kinds.map { _ in 0 }
    var countsSent = Self.kinds.map { _ in 0 }
    /// By node and collection.
    var journals: [[Int]: CollectionJournal] = [:]
    var steps: [Step] = []
    var random: SeededRandom

    init(random: SeededRandom) {
        self.names = Self.kinds.compactMap { kind in
            try? ObjectName(bucket: ByteBuffer(string: "collections"), key: ByteBuffer(string: "\(kind)"))
        }
        self.members = self.names.map { _ in [] }
        self.random = random
    }
}

extension SimWorld {
    /// The connection that answers about sets go to; no client has it.
    static let collectionConnection = UInt64.max - 3
    private static let gatherTimeout = TimeSpan.seconds(1)

    /// Reads a collection in order to change it, and goes on while clients are served.
    func onGather() throws(Violation) {
        guard self.isServing else { return }
        self.queue.schedule(.gather, after: .milliseconds(self.collections.random.within(1...300)))
        let node = Int(self.collections.random.below(UInt64(self.plan.machineCount)))
        let place = Int(self.collections.random.below(UInt64(self.collections.names.count)))
        guard self.nodes[node].life != nil else { return }
        let step = SimCollections.Step(
            place: place, node: node, isHeld: self.collections.random.chance(1, in: 2),
            isSure: self.collections.random.chance(2, in: 3), known: self.collections.journals[[node, place]])
        let number = self.collections.steps.count
        self.collections.steps.append(step)
        var get = GetRequest(name: self.collections.names[place], hold: step.isHeld ? Self.gatherID(number) : nil)
        // The others are clients that know no journals.
        if self.collections.random.chance(7, in: 8) { get.journal = step.known?.mark ?? .start }
        try self.gather(.get(get), number)
    }

    private static func gatherID(_ step: Int) -> RequestID { RequestID(client: .max / 5, sequence: UInt64(step) + 1) }

    private func gather(_ request: ClientRequest, _ step: Int) throws(Violation) {
        let address = ReplyAddress(connection: Self.collectionConnection, request: UInt64(step))
        try self.feed(
            self.collections.steps[step].node, .client(address, request, timeout: Self.gatherTimeout))
    }

    /// A node shows a collection, or says what became of a change.
    func onGatherAnswer(_ response: ClientResponse, to address: ReplyAddress) throws(Violation) {
        let number = Int(address.request)
        let step = self.collections.steps[number]
        switch response {
        case .found(let record):
            guard let siblings = try? Siblings(encoded: record) else {
                throw Violation("INV 20", "an unreadable collection")
            }
            try self.change(siblings.showingLatest().versions.first, siblings.context, number)
        case .notFound(let context): try self.change(nil, context, number)
        case .stored:
            if self.collections.steps[number].whole.take() != nil { self.mark(.appended) }
            switch step.isSure ? step.change : nil {
            case .add(let member): self.collections.members[step.place][member].isAdded = true
            case .remove(let member): self.collections.members[step.place][member].isGone = true
            case .count: self.collections.counted[step.place] += 1
            case nil: break
            }
        default:
            guard let whole = self.collections.steps[number].whole.take(), response.refusesAppending,
                self.nodes[step.node].life != nil
            else { return }
            try self.gather(.put(whole), number)
        }
    }

    /// Reads a journal on from what the node of a step knew, which must come to the same as reading all of it from a disk.
    private func follow(_ version: Version?, _ number: Int) throws(Violation) -> CollectionJournal? {
        let known = self.collections.steps[number].known.take()
        let step = self.collections.steps[number]
        guard let version, version.journal != nil else { return nil }
        guard let journal = known?.following(version) ?? CollectionJournal(version) else {
            throw Violation("INV 20", "a reader was shown a tail that does not go on from what it knew")
        }
        let stored = self.nodes[step.node].disk.siblings(self.collections.names[step.place]).versions
        if let whole = stored.first(where: { $0.dot == version.dot }), Collection(whole) != journal.all {
            throw Violation("INV 20", "a journal on a disk is not what its entries were")
        }
        self.collections.journals[[step.node, step.place]] = journal
        return journal
    }

    /// Adds a member to what was read, removes one that was there, or adds to the sum.
    private func change(_ version: Version?, _ context: VersionVector, _ number: Int) throws(Violation) {
        let step = self.collections.steps[number]
        // A node may have ended since it answered.
        guard self.nodes[step.node].life != nil else { return }
        let (place, kind) = (step.place, SimCollections.kinds[step.place])
        let journal = try self.follow(version, number)
        var all = journal?.all ?? version.flatMap { Collection($0) } ?? Collection(kind)
        let shown = Self.numbers(all)
        if kind == .hash || kind == .sorted, self.collections.random.chance(1, in: 3) {
            all.add(1, to: SimCollections.sum, at: 0)
            self.collections.countsSent[place] += 1
            self.collections.steps[number].change = .count
        } else if shown.count > 1, self.collections.random.chance(1, in: 3) {
            let at = kind == .list ? 0 : Int(self.collections.random.below(UInt64(shown.count)))
            all.remove(all[at].key, at: 0)
            self.collections.members[place][shown[at]].mayBeGone = true
            self.collections.steps[number].change = .remove(shown[at])
        } else {
            let added = self.collections.members[place].count
            self.collections.members[place].append(SimCollections.Member())
            let text = ByteBuffer(string: "\(added)")
            let end = kind == .list ? (all.lastKey.map { Collection.place($0) } ?? 0) + Collection.placeStep : nil
            all.put(end.map { Collection.placeKey($0, mark: UInt64(added)) } ?? text, text)
            self.collections.steps[number].change = .add(added)
        }
        all.see(context)
        var put = PutRequest(
            id: Self.gatherID(number), name: self.collections.names[place], seen: .given(context), value: all.encoded,
            metadata: kind.metadata, writes: step.isSure ? .all : .standard,
            primaryWrites: step.isSure ? .matching : .standard)
        if let entry = journal?.entry(for: all) {
            self.collections.steps[number].whole = put
            (put.value, put.metadata) = entry
        }
        try self.gather(.put(put), number)
    }

    private static func numbers(_ all: Collection) -> [Int] {
        var numbers: [Int] = []
        all.forEach(at: 0) { key, value in
            if key != SimCollections.sum { numbers.append(Int(String(buffer: value)) ?? 0) }
            return true
        }
        return numbers
    }

    /// Members that were added are there, unless somebody has removed them; then they are not. All increments are in the sum once.
    func checkCollections() throws(Violation) {
        for (place, members) in self.collections.members.enumerated() where !members.isEmpty {
            let name = self.collections.names[place]
            let (counted, sent) = (self.collections.counted[place], self.collections.countsSent[place])
            var merged = Siblings()
            for machine in self.members { merged.merge(machine.disk.siblings(name)) }
            let all = merged.showingLatest().versions.first.flatMap { Collection($0) }
            let shown = Set(all.map(Self.numbers) ?? [])
            let sum = all?.value(of: SimCollections.sum, at: 0).flatMap(Tally.number) ?? 0
            if !(counted...sent).contains(Int(sum)) {
                throw Violation(
                    "INV 20",
                    "the sum is \(sum) after \(counted) acknowledged increments of \(sent)"
                )
            }
            for (number, member) in members.enumerated() {
                let mustBeThere = member.isAdded && !member.mayBeGone
                guard shown.contains(number) ? !member.isGone : !mustBeThere else {
                    throw Violation(
                        "INV 20",
                        "member \(number) of \(String(buffer: name.key)) is \(mustBeThere ? "lost" : "back")")
                }
            }
            if members.contains(where: \.isGone), !shown.isEmpty { self.mark(.gathered) }
        }
    }
}
