import GyreBase
import GyreCausality
import GyreMessages
import GyreWire

/// The keys of one transaction or script, as its commands leave them. Pure value.
struct RespCells {
    typealias Write = (name: ObjectName, cell: RespCell)

    private struct Entry {
        let name: ObjectName
        var cell: RespCell
        /// When it last gained a member, handed something to another key, and was deleted, counted in changes; 0 for never.
        var gainedAt = 0
        var handedOverAt = 0
        var removedAt = 0
    }

    private var all: [Entry] = []
    private var places: [ObjectName: Int] = [:]
    private var changes = 0

    mutating func take(_ cell: RespCell, _ name: ObjectName) {
        self.places[name] = self.all.count
        self.all.append(Entry(name: name, cell: cell))
    }

    /// Shows one of them to `body`, which may change it; nil for a key that was not read.
    @discardableResult
    mutating func change<Result>(_ name: ObjectName, _ body: (inout RespCell) -> Result) -> Result? {
        guard let place = self.places[name] else { return nil }
        let wasThere = self.all[place].cell.value != nil
        (self.all[place].cell.hasGained, self.all[place].cell.hasHandedOver) = (false, false)
        let result = body(&self.all[place].cell)
        self.changes += 1
        if self.all[place].cell.hasGained { self.all[place].gainedAt = self.changes }
        if self.all[place].cell.hasHandedOver { self.all[place].handedOverAt = self.changes }
        if wasThere, self.all[place].cell.value == nil { self.all[place].removedAt = self.changes }
        return result
    }

    /// What names the value of a key.
    func stamp(of name: ObjectName) -> Dot? { self.places[name].flatMap { self.all[$0].cell.stamp } }

    /// Whether that key was read.
    func contains(_ name: ObjectName) -> Bool { self.places[name] != nil }

    /// What others may want to hear of.
    var news: [RespNews] { self.all.compactMap { $0.cell.news($0.name) } }

    /// What has to be written: the keys of a stage together, and a stage when the one before is stored.
    ///
    /// A crash may leave the first stages only. So a job's data is there before its place in a queue, and what moves is in two keys for a
    /// moment, never in none.
    var stages: [[Write]] {
        var (plain, deleted, queues, sources, shrunk): ([Entry], [Entry], [Entry], [Entry], [Entry]) = (
            [], [], [], [], []
        )
        for entry in self.all where entry.cell.needsWrite {
            let cell = entry.cell
            if cell.value == nil {
                if cell.wasCollection || entry.handedOverAt > 0 { shrunk.append(entry) } else { deleted.append(entry) }
            } else if entry.gainedAt == 0, cell.hasOtherMembers {
                shrunk.append(entry)
            } else if entry.handedOverAt > 0 {
                sources.append(entry)
            } else if entry.gainedAt > 0, [.list, .sorted, .stream].contains(cell.kind) {
                queues.append(entry)
            } else {
                plain.append(entry)
            }
        }
        queues.sort { $0.gainedAt < $1.gainedAt }
        // In a chain of moves the last source is the target of the one before.
        sources.sort { $0.handedOverAt > $1.handedOverAt }
        let lastPush = (queues + sources).map(\.gainedAt).max() ?? 0
        let stages =
            [plain, deleted.filter { $0.removedAt < lastPush }] + (queues + sources).map { [$0] }
            + [shrunk + deleted.filter { $0.removedAt >= lastPush }]
        return stages.filter { !$0.isEmpty }.map { $0.map { ($0.name, $0.cell) } }
    }
}

extension RespPlan {
    /// Reads a key, and shows it to `then`.
    static func cell(_ get: GetRequest, then: @escaping (RespCell) -> RespPlan) -> RespPlan {
        if get.headOnly {
            return .ask(.get(get)) { response, now in RespCell(response, at: now).map(then) ?? .failure(response) }
        }
        return .wait { cells, resume in
            cells.read(get.name, hold: get.hold) { result in
                switch result {
                case .success(let cell): resume(then(cell))
                case .failure(let refusal): resume(.answer(refusal.answer))
                }
            }
        }
    }
}
