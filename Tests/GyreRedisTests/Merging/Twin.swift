import GyreBase
import GyreCausality
import NIOCore

/// What a key shows.
struct Shown: Equatable {
    enum Kind { case string, set, hash }

    var kind: Kind
    /// A string is the member "".
    var members: [String: Int64] = [:]
    var end = UInt64.max
}

extension Shown {
    init?(_ shown: Siblings) {
        guard let version = shown.versions.first else { return nil }
        self.init(
            kind: version.collectionKind.map { $0 == .set ? .set : .hash } ?? .string,
            end: version.expiry?.milliseconds ?? .max)
        if self.kind == .string { self.members[""] = Counter.number(version.value) }
        Collection(version)?.forEach(at: 0) { key, value in
            self.members[String(buffer: key)] = Counter.number(value) ?? 0
            return true
        }
    }
}

/// A command on one key.
enum Edit {
    case set(Int64, end: UInt64?)
    case delete
    case expire(UInt64?)
    case add(Shown.Kind, String, Int64)
    case remove(Shown.Kind, String)
    /// The joining write of a round.
    case settle

    /// One for keys of that kind, or of any.
    init(_ kind: Shown.Kind?, end: UInt64, _ random: inout SeededRandom) {
        let kind = kind ?? [.string, .set, .hash][Int(random.below(3))]
        let member = kind == .string ? "" : random.chance(1, in: 2) ? "x" : "y"
        let amount = kind == .set ? 0 : random.within(-999...9_999)
        self =
            switch random.below(10) {
            case 0: .delete
            case 1, 2: .expire(random.chance(1, in: 4) ? nil : end)
            case 3, 4, 5:
                kind == .string ? .set(amount, end: random.chance(1, in: 2) ? nil : end) : .remove(kind, member)
            default: .add(kind, member, amount)
            }
    }

    func command(_ key: String) -> String {
        switch self {
        case .set(let value, let end): "SET \(key) \(value)" + (end.map { " PXAT \($0)" } ?? "")
        case .delete, .settle: "DEL \(key)"
        case .expire(let end): end.map { "PEXPIREAT \(key) \($0)" } ?? "PERSIST \(key)"
        case .add(.set, let member, _): "SADD \(key) \(member)"
        case .add(let kind, let member, let amount): "\(kind == .hash ? "H" : "")INCRBY \(key) \(member) \(amount)"
        case .remove(let kind, let member): "\(kind == .hash ? "HDEL" : "SREM") \(key) \(member)"
        }
    }
}

/// The specification of docs/internals/causality.md#merging: it keeps every write with the set of those that it had
/// seen, and has no sums and no vectors.
struct Twin {
    private struct Write {
        let edit: Edit
        let dot: Dot
        let time: HybridTime
        let past: Set<Int>
        var removes: Set<Int>
        var state: State

        var isSet: Bool { if case .set = self.edit { true } else { false } }
    }

    private struct State {
        var kind: Shown.Kind?
        var date = HybridTime.zero
        var given = HybridTime.zero
        var born = UInt64.max
        var end = UInt64.max
    }

    private var writes: [Write] = []
    /// What a round has dropped: every owner had seen it.
    private var dropped: Set<Int> = []

    mutating func noteDrop(_ context: VersionVector) { self.dropped = self.known(context) }

    /// Whether the context covers every write of a client. A round may begin a joining write at any time.
    func hasAllCommands(_ context: VersionVector) -> Bool {
        let missing = Set(self.writes.indices).subtracting(self.known(context))
        return missing.allSatisfy { if case .settle = self.writes[$0].edit { true } else { false } }
    }

    private func known(_ context: VersionVector) -> Set<Int> {
        self.dropped.union(self.writes.indices.filter { context.covers(self.writes[$0].dot) })
    }

    private func lastSet(in known: Set<Int>) -> Write? {
        known.map { self.writes[$0] }.filter(\.isSet).max { ($0.time, $0.dot) < ($1.time, $1.dot) }
    }

    private func read(_ known: Set<Int>, at now: UInt64) -> (alive: Set<Int>, state: State, lastGiven: HybridTime) {
        var (heads, gone) = ([Int](), Set<Int>())
        for index in known.sorted(by: >) where !heads.contains(where: { self.writes[$0].past.contains(index) }) {
            heads.append(index)
            gone.formUnion(self.writes[index].removes)
        }
        let set = self.lastSet(in: known)
        var standing = heads.filter { index in
            let (state, own) = (self.writes[index].state, self.lastSet(in: self.writes[index].past.union([index])))
            return state.kind != nil
                && (own?.time == state.date ? own?.dot == set?.dot : state.date >= set?.time ?? .zero)
        }
        let kind = standing.map { self.writes[$0] }.max { ($0.state.date, $0.dot) < ($1.state.date, $1.dot) }?.state
            .kind
        standing.removeAll { self.writes[$0].state.kind != kind }
        var state = State(kind: kind, end: 0)
        for index in heads {
            let own = self.writes[index].state
            let lives = standing.map { self.writes[$0].state }.filter {
                $0.born < own.end && max(own.born, own.date.wall.milliseconds) < $0.end
            }
            let life = (lives + [own]).max { ($0.given, $0.end) < ($1.given, $1.end) } ?? own
            guard standing.contains(index), life.end > now else {
                gone.formUnion(self.writes[index].past.union([index]))
                continue
            }
            (state.date, state.born) = (max(state.date, own.date), min(state.born, own.born))
            if (life.given, life.end) > (state.given, state.end) { (state.given, state.end) = (life.given, life.end) }
        }
        let alive = known.subtracting(gone).filter {
            if case .add = self.writes[$0].edit { true } else { self.writes[$0].dot == set?.dot }
        }
        return (alive, alive.isEmpty ? State() : state, heads.map { self.writes[$0].state.given }.max() ?? .zero)
    }

    func shown(_ context: VersionVector, at now: UInt64) -> Shown? {
        let (alive, state, _) = self.read(self.known(context), at: now)
        guard var shown = state.kind.map({ Shown(kind: $0, end: state.end) }) else { return nil }
        for index in alive {
            if case .set(let value, _) = self.writes[index].edit { shown.members["", default: 0] += value }
            if case .add(_, let member, let amount) = self.writes[index].edit {
                shown.members[member, default: 0] += amount
            }
        }
        return shown
    }

    /// Of the stored version it takes the dot and the time alone.
    mutating func add(_ edit: Edit, _ version: Version, seen context: VersionVector, at now: UInt64) {
        let (past, time) = (self.known(context), version.time)
        var (alive, state, lastGiven) = self.read(past, at: now)
        func remove(_ member: String) {
            alive = alive.filter { if case .add(_, member, _) = self.writes[$0].edit { false } else { true } }
        }
        switch edit {
        case .set(_, let end):
            (alive, state) = (
                [], State(kind: .string, date: time, given: time, born: time.wall.milliseconds, end: end ?? .max)
            )
        case .expire(let end): (state.given, state.end) = (time, end ?? .max)
        case .add(let kind, let member, _):
            if alive.isEmpty { state = State(kind: kind, given: lastGiven.next, born: now) }
            if kind == .set { remove(member) }
            state.date = time
        case .delete, .remove, .settle:
            if case .delete = edit { alive = [] }
            if case .remove(_, let member) = edit { remove(member) }
            if alive.isEmpty { state = State(given: lastGiven) }
        }
        self.writes.append(
            Write(edit: edit, dot: version.dot, time: time, past: past, removes: past.subtracting(alive), state: state))
    }

    /// How what a record shows differs from the specification. A change of type forgets hidden numbers, so sums of fields may differ then.
    func difference(_ shown: Siblings, at now: UInt64, changesType: Bool) -> String? {
        let both = [Shown(shown), self.shown(shown.context, at: now)].map { one in
            one.map {
                changesType && $0.kind == .hash
                    ? Shown(kind: .hash, members: $0.members.mapValues { _ in 0 }, end: $0.end) : $0
            }
        }
        guard both[0] != both[1] else { return nil }
        let history = self.writes.enumerated().map {
            "\($0) \($1.edit) \($1.dot) at \($1.time.wall.milliseconds).\($1.time.logical) saw \($1.past.sorted().suffix(4))"
        }
        return
            "at \(now): \(both[0] as Any), right is \(both[1] as Any), after \(self.known(shown.context).sorted()) of\n"
            + history.joined(separator: "\n")
    }
}
