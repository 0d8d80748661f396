import GyreCausality
import GyreReports
import NIOCore

/// The type of a field in a Riak map, which the suffix of its name determines.
///
/// A map is stored as a single Redis hash, so that it merges member by member. Top-level registers and counters are
/// hash fields, named without the suffix. Everything else is named by its path, with a zero byte before each component:
/// `\0home_map\0town_register`, `\0tags_set\0red`. A flag is stored as a set that contains `on` while enabled. In a set
/// an addition wins over a concurrent removal, so enabling wins over a concurrent disabling.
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

/// Presents a hash as a Riak map.
struct MapValue {
    private var plain: [(String, JSONText)] = []
    /// Keyed by the bytes of the name, because Swift strings with different bytes can compare equal.
    private var sets: [ByteBuffer: [String]] = [:]
    private var maps: [ByteBuffer: MapValue] = [:]

    /// Adds one field of the hash to the map.
    mutating func add(_ key: ByteBuffer, _ value: ByteBuffer, isNumber: Bool) {
        let number = isNumber ? Counter.number(value) : nil
        let shown = number.map(JSONText.integer) ?? .text(String(buffer: value))
        if self.add(key.readableBytesView, shown, depth: 0) { return }
        self.plain.append((String(buffer: key) + (number == nil ? MapField.register : .counter).rawValue, shown))
    }

    /// Returns false if `path` is not a valid path.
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
