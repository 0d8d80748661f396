import GyreCausality
import GyreReports
import NIOCore

/// What a field of one of Riak's maps is, by the end of its name.
///
/// A map is a hash, so that all of it merges member by member. Its own registers and counters are the fields of their names without the ending.
/// Everything else has its path as a name, with a zero before each part: `\0home_map\0town_register`, `\0tags_set\0red`. A flag is a set that
/// has `on` or not, so enabling wins.
enum MapField: String, CaseIterable {
    case register = "_register"
    case counter = "_counter"
    case flag = "_flag"
    case set = "_set"
    case map = "_map"

    static let depthMax = 16
    static let pathBytesMax = 1_024

    init?(name: String) {
        guard let field = Self.allCases.first(where: { name.hasSuffix($0.rawValue) }) else { return nil }
        self = field
    }
}

/// A hash as Riak's clients see it. Pure value.
struct MapValue {
    private var plain: [(String, JSONText)] = []
    /// By the bytes of their names, since texts that differ in those may be equal.
    private var sets: [ByteBuffer: [String]] = [:]
    private var maps: [ByteBuffer: MapValue] = [:]

    /// Takes in a field of the hash.
    mutating func add(_ key: ByteBuffer, _ value: ByteBuffer, isNumber: Bool) {
        let number = isNumber ? Counter.number(value) : nil
        let shown = number.map(JSONText.integer) ?? .text(String(buffer: value))
        if self.add(key.readableBytesView, shown, depth: 0) { return }
        self.plain.append((String(buffer: key) + (number == nil ? MapField.register : .counter).rawValue, shown))
    }

    /// False for what is no path.
    private mutating func add(_ path: ByteBufferView, _ value: JSONText, depth: Int) -> Bool {
        guard path.first == 0, depth <= MapField.depthMax else { return false }
        let name = ByteBuffer(path.dropFirst().prefix { $0 != 0 })
        let rest = path.dropFirst(1 + name.readableBytes)
        switch MapField(name: String(buffer: name)) {
        case .register, .counter:
            guard rest.isEmpty, depth > 0 else { return false }
            self.plain.append((String(buffer: name), value))
        case .flag, .set: self.sets[name, default: []].append(String(decoding: rest.dropFirst(), as: UTF8.self))
        case .map: return self.maps[name, default: MapValue()].add(rest, value, depth: depth + 1)
        case nil: return false
        }
        return true
    }

    var json: JSONText {
        var inner = self.maps.map { (String(buffer: $0), $1.json) }
        for (bytes, members) in self.sets {
            let name = String(buffer: bytes)
            inner.append(
                (name, MapField(name: name) == .flag ? .bool(members.contains("on")) : .list(members.map { .text($0) }))
            )
        }
        return .object(self.plain + inner.sorted { $0.0 < $1.0 })
    }
}
