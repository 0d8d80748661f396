import GyreBase
import GyreExecutor
import GyreMessages
import NIOCore

/// One `DBSIZE` command. It adds up the key counts of the partitions on which R owners agree
/// (docs/internals/storage.md#counting-keys).
final class DatabaseSize {
    /// The number of keys in the partitions whose owners agree, and the partitions that remain to be counted.
    struct Sum {
        /// A sum that includes no partition.
        static let unknown = Sum(keys: 0, open: nil)

        let keys: Int
        /// For each partition, whether it is missing from `keys`. Nil if all partitions are missing.
        let open: [Bool]?

        /// Whether a key with this token is missing from the sum, and so must be counted separately.
        func lacks(_ token: Token) -> Bool { self.open.map { $0[Self.partition(of: token, $0.count)] } ?? true }

        /// Returns the first position at or after `position` that is in a missing partition, or nil if there is none.
        func next(from position: ListPosition) -> ListPosition? {
            guard let open = self.open else { return position }
            let first = Self.partition(of: position.first, open.count)
            guard let index = open[first...].firstIndex(of: true) else { return nil }
            let token = Token(rawValue: UInt64(index) << (64 - open.count.trailingZeroBitCount))
            return max(position, ListPosition(of: token))
        }

        private static func partition(of token: Token, _ count: Int) -> Int {
            Int(token.rawValue >> (64 - count.trailingZeroBitCount))
        }
    }

    /// One node that is queried.
    private struct Owner {
        let node: NodeID
        var answers = 0
        var hasFailed = false

        var isDone: Bool { self.hasFailed || self.answers > DatabaseSize.pauses.count }
    }

    /// The counts that one owner has reported for one partition.
    private struct Said {
        let owner: Int
        let last: KeyCounts.Count
        /// The lowest and the highest count reported.
        let span: ClosedRange<Int>
        /// Whether the partition's keys have changed between reports.
        let isBusy: Bool
    }

    /// The pauses in milliseconds between repeated queries to one node. Owners can differ while writes are in flight.
    private static let pauses: [Int64] = [5, 10, 20, 40, 80]

    private let bucket: ByteBuffer
    private let service: RedisService
    private var then: ((Sum) -> Void)?
    /// The local node's first response. It determines the ring, the owners to query, and how many of them must agree.
    private var plan: KeyCounts?
    private var owners: [Owner]
    private var keys = 0
    /// The reports for each partition, or nil once the partition is included in `keys`.
    private var said: [[Said]?] = []

    /// Queries the owners, and calls `then` once.
    static func count(_ bucket: ByteBuffer, _ service: RedisService, then: @escaping (Sum) -> Void) {
        DatabaseSize(bucket, service, then).ask(0)
    }

    private init(_ bucket: ByteBuffer, _ service: RedisService, _ then: @escaping (Sum) -> Void) {
        (self.bucket, self.service, self.then) = (bucket, service, then)
        self.owners = [Owner(node: service.host.nodeID)]
    }

    private func ask(_ index: Int) {
        guard self.then != nil else { return }
        self.service.ask(.admin(.relay(self.owners[index].node, .keyCounts(self.bucket)))) { response in
            guard case .inquired(let body) = response else { return self.take(nil, from: index) }
            self.take(try? KeyCounts(encoded: body), from: index)
        }
    }

    private func take(_ answer: KeyCounts?, from index: Int) {
        guard self.then != nil else { return }
        let isFirst = self.plan == nil
        guard let plan = self.plan ?? answer else { return self.finish() }
        if isFirst {
            (self.plan, self.said) = (plan, plan.counts.map { _ in [] })
            self.owners += plan.owners.map { Owner(node: $0) }
        }
        self.owners[index].answers += 1
        self.owners[index].hasFailed = answer == nil
        // Ignore a node that uses a different ring, because it may lack acknowledged writes.
        if let answer, answer.ring == plan.ring, answer.counts.count == plan.counts.count {
            self.note(answer, from: index)
        }
        for partition in self.said.indices {
            guard let said = self.said[partition], said.count >= plan.needed,
                let keys = self.agreed(said, by: plan.needed)
            else { continue }
            (self.keys, self.said[partition]) = (self.keys + keys, nil)
        }
        guard self.said.contains(where: { $0 != nil }), self.owners.contains(where: { !$0.isDone }),
            self.owners.count(where: { !$0.hasFailed }) >= plan.needed
        else { return self.finish() }
        if !self.owners[index].isDone {
            let pause = TimeSpan.milliseconds(Self.pauses[self.owners[index].answers - 1])
            self.service.host.schedule(after: pause) { self.ask(index) }
        }
        if isFirst { for other in self.owners.indices.dropFirst() { self.ask(other) } }
    }

    private func note(_ answer: KeyCounts, from index: Int) {
        for (partition, count) in answer.counts.enumerated() {
            guard let count, var said = self.said[partition] else { continue }
            let old = said.firstIndex { $0.owner == index }.map { said.remove(at: $0) }
            let span = old.map { min($0.span.lowerBound, count.keys)...max($0.span.upperBound, count.keys) }
            let isBusy = old.map { $0.isBusy || $0.last != count } ?? false
            said.append(Said(owner: index, last: count, span: span ?? count.keys...count.keys, isBusy: isBusy))
            self.said[partition] = said
        }
    }

    /// Returns the key count of a partition if `needed` owners report the same keys, and otherwise nil.
    ///
    /// Under constant writes the owners never agree exactly. After their last query, a count is therefore accepted if
    /// it lies between the lowest and the highest report of each of `needed` owners.
    private func agreed(_ said: [Said], by needed: Int) -> Int? {
        if let one = said.first(where: { one in said.count { $0.last == one.last } >= needed }) { return one.last.keys }
        let done = said.filter { self.owners[$0.owner].isDone }
        return (done.map(\.last.keys) + done.map(\.span.lowerBound)).first { keys in
            let having = done.filter { $0.span.contains(keys) }
            return having.count >= needed && having.contains(where: \.isBusy)
        }
    }

    private func finish() {
        self.then.take()?(self.plan == nil ? .unknown : Sum(keys: self.keys, open: self.said.map { $0 != nil }))
    }
}
