import GyreBase
import GyreData
import GyreMessages
import NIOCore

/// One `DBSIZE`: adds up what the owners of each partition have counted, where R of them agree
/// (docs/internals/storage.md#counting-keys).
final class DatabaseSize {
    /// What the owners have settled.
    struct Sum {
        /// Nothing.
        static let unknown = Sum(keys: 0, open: nil)

        let keys: Int
        /// By partition: whether it is missing from `keys`. Nil where all are.
        let open: [Bool]?

        /// Whether a key has to be counted besides.
        func lacks(_ token: Token) -> Bool { self.open.map { $0[Self.partition(of: token, $0.count)] } ?? true }

        /// The first place from `position` on where a key may have to; nil if there is none.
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

    /// One node that is asked.
    private struct Owner {
        let node: NodeID
        var answers = 0
        var hasFailed = false

        var isDone: Bool { self.hasFailed || self.answers > DatabaseSize.pauses.count }
    }

    /// What one owner has said of one partition.
    private struct Said {
        let owner: Int
        let last: KeyCounts.Count
        /// The least and the most keys.
        let span: ClosedRange<Int>
        /// Whether its keys have changed meanwhile.
        let isBusy: Bool
    }

    /// Milliseconds between the questions to one node, while writes that are under way let owners differ.
    private static let pauses: [Int64] = [5, 10, 20, 40, 80]

    private let bucket: ByteBuffer
    private let service: RedisService
    private var then: ((Sum) -> Void)?
    /// The first answer of the own node, whose ring counts.
    private var plan: KeyCounts?
    private var owners: [Owner]
    private var keys = 0
    /// By partition; nil once it is in `keys`.
    private var said: [[Said]?] = []

    /// Asks; `then` is called once.
    static func count(_ bucket: ByteBuffer, _ service: RedisService, then: @escaping (Sum) -> Void) {
        DatabaseSize(bucket, service, then).ask(0)
    }

    private init(_ bucket: ByteBuffer, _ service: RedisService, _ then: @escaping (Sum) -> Void) {
        (self.bucket, self.service, self.then) = (bucket, service, then)
        self.owners = [Owner(node: service.host.nodeID)]
    }

    private func ask(_ index: Int) {
        guard self.then != nil else { return }
        self.service.ask(.admin(.relay(self.owners[index].node, KeyCounts.request(for: self.bucket)))) { response in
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
        // By another ring, other nodes have what was acknowledged.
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

    /// How many keys a partition has, if so many owners have the same ones. Where keys come and go all the time they never do; then,
    /// after the last question, it is a number that so many have each had meanwhile.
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
