import GyreBase
import NIOCore

/// A view of a `MemoryEngine`: a copy of its records and transactions.
struct MemoryView: Sendable {
    private let records: [RecordPlace: ByteBuffer]
    private let transactions: [ByteBuffer: ByteBuffer]

    init(_ records: [RecordPlace: ByteBuffer], _ transactions: [ByteBuffer: ByteBuffer]) {
        self.records = records
        self.transactions = transactions
    }

    func outcome(of request: ViewRequest) -> ViewOutcome {
        switch request {
        case .open: .open
        case .close: .closed
        case .list(let range): .page(self.list(range))
        case .read(let names, let bytesMax): .page(self.read(names, bytesMax: bytesMax))
        case .storedPartitions(let count): .partitions(self.partitions(of: nil, count: count))
        case .hintedPartitions(let after, let count): .partitions(self.hintedPartitions(after: after, count: count))
        case .transactions(let after, let countMax, let bytesMax):
            self.transactions(after: after, countMax: countMax, bytesMax: bytesMax)
        }
    }

    private func storedRecord(_ place: RecordPlace) -> StoredRecord {
        self.records[place].map { RecordFormat.read($0, name: place.name) } ?? .absent
    }

    private func list(_ range: ViewRange) -> ViewPage {
        var page = ViewPage()
        let places = self.records.keys.filter { $0.target == range.target && range.contains($0.name) }
        for place in places.sorted(by: { $0.name < $1.name }) {
            guard page.hasRoom(countMax: range.countMax, bytesMax: range.bytesMax) else {
                page.isComplete = false
                break
            }
            page.addListed(place.name, self.storedRecord(place), wantsRecord: range.wantsRecords)
        }
        return page
    }

    private func read(_ names: [ObjectName], bytesMax: Int) -> ViewPage {
        var page = ViewPage()
        for name in names where page.hasRoom(countMax: .max, bytesMax: bytesMax) {
            page.addRead(name, self.storedRecord(RecordPlace(name)))
        }
        page.isComplete = page.entries.count == names.count
        return page
    }

    private func partitions(of target: NodeID?, count: Int) -> ViewPartitions {
        var partitions = ViewPartitions(partitionCount: count)
        partitions.target = target
        let tokens = self.records.keys.filter { $0.target == target }.map(\.name.token)
        for token in tokens.sorted() { partitions.add(token) }
        return partitions
    }

    private func hintedPartitions(after: NodeID?, count: Int) -> ViewPartitions {
        let targets = self.records.keys.compactMap(\.target).filter { target in after.map { $0 < target } ?? true }
        guard let target = targets.min() else { return ViewPartitions(partitionCount: count) }
        return self.partitions(of: target, count: count)
    }

    private func transactions(after: ByteBuffer?, countMax: Int, bytesMax: Int) -> ViewOutcome {
        func precedes(_ first: ByteBuffer, _ second: ByteBuffer) -> Bool {
            first.readableBytesView.lexicographicallyPrecedes(second.readableBytesView)
        }
        var page: [(key: ByteBuffer, value: ByteBuffer)] = []
        var bytes = 0
        for record in self.transactions.sorted(by: { precedes($0.key, $1.key) }) {
            if let after, !precedes(after, record.key) { continue }
            guard page.isEmpty || page.count < countMax && bytes < bytesMax else {
                return .transactions(page, isComplete: false)
            }
            bytes += record.value.readableBytes
            page.append(record)
        }
        return .transactions(page, isComplete: true)
    }
}
