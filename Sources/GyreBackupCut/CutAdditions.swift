package import GyreBase
import GyreCausality
package import GyreMessages
import GyreStorage
import NIOCore

/// Collects the records of one partition that a backup must add to those of the owners: hints, prepared records of
/// committed transactions, and the records of former owners.
///
/// It keeps one page of each source in memory, and produces each key once, as a whole record, in storage order.
package struct CutAdditions: Sendable {
    /// The caller's next action.
    package enum Step: Sendable {
        /// Send this question to the node's snapshot (*view*), and pass the answer to `take`.
        case ask(NodeID, ViewQuestion)
        /// Merge these records into the backup.
        case merge([NamedRecord])
        /// All records have been returned.
        case done
    }

    /// The hints that one node has for one target, or the objects of a former owner.
    struct Stream: Sendable {
        let node: NodeID
        let target: NodeID?
        fileprivate var page: ArraySlice<NamedRecord> = []
        fileprivate var after: ObjectName?
        fileprivate var isComplete = false

        init(node: NodeID, target: NodeID?) {
            self.node = node
            self.target = target
        }
    }

    /// A record of a committed transaction.
    struct Prepared: Sendable {
        fileprivate var entry: NamedRecord
        /// Whether it is the tail of a journal, which must be applied to the record in a view.
        fileprivate var isTail: Bool
        /// The nodes that have not been asked yet for the record to which the tail applies.
        fileprivate var sources: ArraySlice<NodeID>

        init(_ entry: NamedRecord, sources: [NodeID]) {
            self.entry = entry
            // Treat an undecodable record as a tail. Applying it will fail, so it is reported as lost.
            self.isTail = (try? Siblings(encoded: entry.record))?.hasTail ?? true
            self.sources = sources[...]
        }
    }

    /// The purpose of the last `ask` step.
    private enum Pending {
        case page(stream: Int)
        case base(prepared: Int)
    }

    private static let batchCountMax = 256
    private static let batchBytesMax = 1 << 20

    private let partition: Int
    private let tokens: ClosedRange<Token>
    private var prepared: ArraySlice<Prepared>
    private var streams: [Stream]
    private var pending: Pending?
    private var batch: [NamedRecord] = []
    private var batchBytes = 0
    /// Whether a record is missing for a reason other than a failed view.
    private(set) var hasLostRecords = false

    init(partition: Int, tokens: ClosedRange<Token>, prepared: [Prepared], streams: [Stream]) {
        self.partition = partition
        self.tokens = tokens
        self.prepared = prepared.sorted { $0.entry.name < $1.entry.name }[...]
        self.streams = streams
    }

    /// Advances as far as possible without a further answer.
    package mutating func next() -> Step {
        precondition(self.pending == nil, "the last question was not answered")
        while self.batch.count < Self.batchCountMax, self.batchBytes < Self.batchBytesMax {
            if let index = self.streams.firstIndex(where: { $0.page.isEmpty && !$0.isComplete }) {
                self.pending = .page(stream: index)
                return .ask(self.streams[index].node, self.question(for: self.streams[index]))
            }
            let heads = self.streams.map { $0.page.first?.name } + [self.prepared.first?.entry.name]
            guard let name = heads.compactMap({ $0 }).min() else { break }
            let matching = self.prepared.prefix { $0.entry.name == name }
            guard let index = matching.firstIndex(where: { $0.isTail && !$0.sources.isEmpty }) else {
                self.combineRecords(of: name)
                continue
            }
            self.pending = .base(prepared: index)
            let source = self.prepared[index].sources.removeFirst()
            return .ask(source, .compare(partition: UInt32(self.partition), .records([name])))
        }
        guard !self.batch.isEmpty else { return .done }
        let records = self.batch
        self.batch = []
        self.batchBytes = 0
        return .merge(records)
    }

    /// Handles the answer to the last `ask`. Pass nil if the view has failed.
    package mutating func take(_ answer: ExchangeAnswer?) {
        switch self.pending {
        case .page(let index)?: self.takePage(answer, ofStream: index)
        case .base(let index)?: self.takeBase(answer, ofPrepared: index)
        case nil: preconditionFailure("nothing was asked")
        }
        self.pending = nil
    }

    private func question(for stream: Stream) -> ViewQuestion {
        let partition = UInt32(self.partition)
        if let target = stream.target { return .hints(partition: partition, target: target, after: stream.after) }
        return .compare(
            partition: partition,
            .objects(first: self.tokens.lowerBound, last: self.tokens.upperBound, after: stream.after))
    }

    private mutating func takePage(_ answer: ExchangeAnswer?, ofStream index: Int) {
        self.streams[index].isComplete = true
        guard let answer else { return }
        var last = self.streams[index].after
        guard case .objects(let page, let isComplete) = answer, isComplete || !page.isEmpty else {
            self.hasLostRecords = true
            return
        }
        for entry in page {
            if let last, last >= entry.name {
                self.hasLostRecords = true
                return
            }
            last = entry.name
        }
        self.streams[index].page = page[...]
        self.streams[index].after = last
        self.streams[index].isComplete = isComplete
    }

    private mutating func takeBase(_ answer: ExchangeAnswer?, ofPrepared index: Int) {
        let tail = self.prepared[index].entry
        guard case .records(let records)? = answer, let base = records.first, base.name == tail.name,
            let whole = RecordRules.merged(tail.record, onto: base.record, name: tail.name)
        else { return }
        self.prepared[index].entry = NamedRecord(name: tail.name, record: whole)
        self.prepared[index].isTail = false
    }

    /// Moves all records of `name` into the batch, merged into one.
    private mutating func combineRecords(of name: ObjectName) {
        var records: [ByteBuffer] = []
        while let first = self.prepared.first, first.entry.name == name {
            self.prepared.removeFirst()
            if first.isTail { self.hasLostRecords = true } else { records.append(first.entry.record) }
        }
        for index in self.streams.indices where self.streams[index].page.first?.name == name {
            records.append(self.streams[index].page.removeFirst().record)
        }
        guard var combined = records.first else { return }
        for record in records.dropFirst() {
            guard let merged = RecordRules.merged(record, onto: combined, name: name) else {
                self.hasLostRecords = true
                continue
            }
            combined = merged
        }
        let entry = NamedRecord(name: name, record: combined)
        self.batch.append(entry)
        self.batchBytes += entry.bytes
    }
}
