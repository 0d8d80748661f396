import GyreBase
import GyreCausality
import GyreMessages
import GyreWire

/// Several keys that are held. Pure value.
struct RespCells {
    typealias Held = (name: ObjectName, id: RequestID, cell: RespCell)

    private var all: [Held] = []

    mutating func take(_ cell: RespCell, _ name: ObjectName, _ id: RequestID) { self.all.append((name, id, cell)) }

    /// Shows one of them to `body`, which may change it; nil for a key that is not held.
    mutating func change<Result>(_ name: ObjectName, _ body: (inout RespCell) -> Result) -> Result? {
        guard let place = self.all.firstIndex(where: { $0.name == name }) else { return nil }
        return body(&self.all[place].cell)
    }

    /// What names the value of a key.
    func stamp(of name: ObjectName) -> Dot? { self.all.first { $0.name == name }?.cell.stamp }

    /// What has to be written, in the order of the keys.
    var writes: [Held] {
        self.all.filter { $0.cell.isChanged && $0.cell.goesFirst }
            + self.all.filter { $0.cell.isChanged && !$0.cell.goesFirst }
    }

    /// What others may want to hear of.
    var news: [RespNews] {
        self.all.compactMap { $0.cell.news($0.name) }
    }

    /// Whether that key is held.
    func holds(_ name: ObjectName) -> Bool { self.all.contains { $0.name == name } }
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

    /// Holds several keys, which nobody else changes in this way until the answer is there, and writes back what `then` has made of them. The
    /// keys have an order that all clients go by, so that no two wait for each other.
    static func cells(
        _ keys: [(name: ObjectName, id: RequestID)], then: @escaping (inout RespCells) -> RespAnswer
    ) -> RespPlan {
        self.hold(keys.sorted { $0.name < $1.name }[...], RespCells()) { cells in
            var cells = cells
            let answer = then(&cells)
            return .writes(cells, answer: answer)
        }
    }

    /// The same, and the keys are in the hands of `then` meanwhile. Whoever only reads need not hold them.
    static func hold(
        _ keys: ArraySlice<(name: ObjectName, id: RequestID)>, _ cells: RespCells, isHeld: Bool = true,
        then: @escaping (RespCells) -> RespPlan
    ) -> RespPlan {
        guard let (name, id) = keys.first else { return then(cells) }
        let plan = RespPlan.cell(GetRequest(name: name, hold: isHeld ? id : nil)) { cell in
            // Journals are shared, and `CellStore` counts them.
            .keeping(cell.isJournal ? 0 : cell.bytes) {
                var cells = cells
                cells.take(cell, name, id)
                return self.hold(keys.dropFirst(), cells, isHeld: isHeld, then: then)
            }
        }
        return isHeld ? plan.releasing(id) : plan
    }

    /// Writes what was changed, and tells who waits for it.
    static func writes(_ cells: RespCells, news: [RespNews] = [], answer: RespAnswer) -> RespPlan {
        let writes = cells.writes
        if writes.contains(where: { $0.cell.isTooLarge() }) { return .answer(RespRefusal.tooLarge.answer) }
        let all = news + cells.news
        let last = RespPlan.answer(answer)
        return self.writes(writes[...], then: all.isEmpty ? last : .tell(all, then: last))
    }

    /// One write after the other; the first that fails is the answer.
    private static func writes(_ writes: ArraySlice<RespCells.Held>, then last: RespPlan) -> RespPlan {
        guard let write = writes.first else { return last }
        return .wait { cells, resume in
            cells.write(write.cell, write.name, write.id) { failure in
                resume(failure.map { .answer($0) } ?? .writes(writes.dropFirst(), then: last))
            }
        }
    }
}
