import GyreBackupCut
import GyreBase
import GyreCausality
import GyreMessages
import GyreStorage
import NIOCore
import Testing

/// Three nodes that own all of eight partitions, and a fourth that owns none.
private struct Cut {
    static let nodes = (1...4).map { NodeID(rawValue: $0) }
    static let parties = Parties(holders: Array(Self.nodes[..<3]), deciders: Array(Self.nodes[..<3]))
    private static let id = TransactionID(coordinator: Self.nodes[0], number: 7)

    var ledger: CutLedger

    /// `records` has the transaction's records in each view, and `hints` the partitions with hints for the first node.
    init(
        absent: [Int] = [], leastWrites: UInt8 = 2, records: [Int: [TransactionRecord]] = [:],
        hints: [Int: [UInt32]] = [:], held: [UInt32] = []
    ) throws {
        var report = CutReport(.taken)
        report.leastWrites = leastWrites
        report.absent = absent.map { Self.nodes[$0] }
        report.owners = Array(repeating: Self.parties.holders, count: 8)
        var surveys: [ViewSurvey] = []
        for (index, node) in Self.nodes.enumerated() where !absent.contains(index) {
            report.views.append(CutReport.View(node: node, number: 1))
            let stored = (records[index] ?? []).map {
                var key = ByteWriter()
                var value = ByteWriter()
                $0.kind.encodeKey(of: Self.id, into: &key)
                $0.encodeValue(of: Self.id, into: &value)
                return StoredTransaction(key: key.finish(), value: value.finish())
            }
            var responses: [CutResponse] = [
                .transactions(stored, isComplete: true), .partitions(held, target: nil, isDamaged: false),
            ]
            if let partitions = hints[index] {
                responses.append(.partitions(partitions, target: Self.nodes[0], isDamaged: false))
            }
            responses.append(.partitions([], target: nil, isDamaged: false))
            var survey = ViewSurvey(of: node)
            for response in responses { _ = survey.take(response) }
            #expect(survey.question == nil)
            surveys.append(survey)
        }
        self.ledger = try #require(CutLedger(report))
        self.ledger.resolve(surveys)
    }

    var caveat: String? { self.ledger.caveat { "n\($0.rawValue)" } }

    /// The additions of all partitions.
    mutating func additions(_ answer: (NodeID, ViewQuestion) -> ExchangeAnswer? = { _, _ in nil }) -> [NamedRecord] {
        var all: [NamedRecord] = []
        for partition in 0..<8 {
            guard var additions = self.ledger.additions(in: partition) else { continue }
            reading: while true {
                switch additions.next() {
                case .ask(let node, let question): additions.take(answer(node, question))
                case .merge(let records): all += records
                case .done: break reading
                }
            }
            self.ledger.finish(additions)
        }
        return all
    }
}

@Suite struct CutLedgerTests {
    private func record(_ key: String, by node: Int = 0) throws -> NamedRecord {
        var siblings = Siblings()
        let version = Version(
            dot: Dot(node: Cut.nodes[node], counter: 1), time: .zero, expiry: nil, metadata: .none,
            value: ByteBuffer(string: "\(node)"))
        siblings.put(version, seen: .blind)
        let name = try ObjectName(bucket: ByteBuffer(string: "b"), key: ByteBuffer(string: key))
        return NamedRecord(name: name, record: siblings.encoded)
    }

    private func entry(_ record: NamedRecord) -> TransactionRecord {
        .entry(Cut.parties, names: [record.name], records: [record])
    }

    private func decision(_ accepted: Proposal?, learned: TransactionOutcome? = nil) -> TransactionRecord {
        .decision(Cut.parties, promised: accepted?.ballot ?? .zero, accepted: accepted, outcome: learned)
    }

    @Test func theAcceptedOutcomeWithTheHighestBallotWins() throws {
        let record = try self.record("k")
        let entry = self.entry(record)
        let abort = self.decision(Proposal(.abort, Ballot(round: 1, nonce: 0)))
        let commit = self.decision(.first)
        let cases: [(records: [Int: [TransactionRecord]], isIncluded: Bool)] = [
            ([0: [entry], 1: [entry]], false), ([0: [entry, commit], 1: [entry]], true),
            ([0: [entry, commit], 1: [abort]], false), ([0: [abort], 1: [entry, commit]], false),
            ([0: [entry], 1: [self.decision(nil, learned: .commit)]], true),
        ]
        for (records, isIncluded) in cases {
            var cut = try Cut(absent: [2], records: records)
            let additions = cut.additions()
            #expect(additions == (isIncluded ? [record] : []))
            #expect(cut.caveat == nil)
        }
    }

    @Test func aTransactionWhoseDecidersAreGoneIsACaveat() throws {
        let record = try self.record("k")
        let parties = Parties(
            holders: [Cut.nodes[0]], deciders: [Cut.nodes[0], NodeID(rawValue: 8), NodeID(rawValue: 9)])
        let cut = try Cut(records: [0: [.entry(parties, names: [record.name], records: [record])]])
        #expect(cut.caveat?.contains("open transaction") == true)
    }

    @Test func thePromiseEndsWhenWNodesAreAbsentOrDamaged() throws {
        var cut = try Cut(absent: [3])
        #expect(cut.caveat == nil)
        var damaged = cut
        damaged.ledger.noteDamage(at: Cut.nodes[0])
        #expect(damaged.caveat?.contains("corrupt") == true)
        cut.ledger.noteFailure(of: Cut.nodes[1])
        #expect(cut.caveat?.hasPrefix("n2, n4 could not be read") == true)
        #expect(cut.ledger.view(of: Cut.nodes[1]) == nil)
        #expect(try Cut(absent: [3], leastWrites: 1).caveat?.contains("w=1") == true)
        #expect(try Cut(absent: [0, 1], leastWrites: 3).caveat?.contains("majority") == true)
    }

    @Test func aTailIsAppliedToTheFirstViewThatItFits() throws {
        let name = try self.record("list").name
        func append(_ counter: UInt64, to read: ByteBuffer) throws -> ByteBuffer {
            let mark = (try? Siblings(encoded: read))?.versions.first?.journal ?? .start
            let version = Version(
                dot: Dot(node: Cut.nodes[0], counter: counter), time: HybridTime(rawValue: counter), expiry: nil,
                metadata: Collection.Kind.list.metadata.appending(to: mark), value: ByteBuffer(repeating: 1, count: 100)
            )
            return try #require(RecordRules.updated(read, .put(version, seen: .overwrite, ifAbsent: false), name: name))
        }
        let base = try append(1, to: ByteBuffer())
        let tail = try append(2, to: base)
        #expect(Siblings.isTail(tail))
        let records = [0: [self.entry(NamedRecord(name: name, record: tail)), self.decision(.first)]]

        var cut = try Cut(records: records)
        let additions = cut.additions { node, _ in
            .records([NamedRecord(name: name, record: node == Cut.nodes[2] ? base : ByteBuffer())])
        }
        #expect(additions.map(\.record) == [RecordRules.merged(tail, onto: base, name: name)])
        #expect(additions.allSatisfy { !Siblings.isTail($0.record) })
        #expect(cut.caveat == nil)

        var lost = try Cut(records: records)
        let nothing = lost.additions()
        #expect(nothing.isEmpty)
        #expect(lost.caveat?.contains("committed transaction") == true)
    }

    @Test func hintsAndRecordsOfFormerOwnersAreMergedOncePerKey() throws {
        let keys = try (0..<200).map { "k\($0)" }.filter { try self.record($0).name.token.rawValue >> 61 == 5 }
        var stored: [NodeID: [NamedRecord]] = [:]
        for node in 1...3 {
            let own = try keys.dropFirst(node).map { try self.record($0, by: node) }
            stored[Cut.nodes[node]] = own.sorted { $0.name < $1.name }
        }
        var cut = try Cut(hints: [1: [5], 2: [5]], held: [5])
        #expect(cut.ledger.additions(in: 4) == nil)
        let additions = cut.additions { node, question in
            var after: ObjectName?
            if case .hints(_, _, let name) = question { after = name }
            if case .compare(_, .objects(_, _, let name)) = question { after = name }
            let rest = (stored[node] ?? []).filter { entry in after.map { $0 < entry.name } ?? true }
            let count = Int(node.rawValue)
            return .objects(Array(rest.prefix(count)), isComplete: rest.count <= count)
        }
        #expect(additions.map(\.name) == stored[Cut.nodes[1]]?.map(\.name))
        let versions = try additions.map { try Siblings(encoded: $0.record).versions.count }
        #expect(versions.reduce(0, +) == 3 * keys.count - 6)
        #expect(cut.caveat == nil)
    }
}
