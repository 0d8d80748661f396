public import GyreBase

/// A set of dots, represented by one counter per node. It is the causal context of a key.
///
/// An entry `(n, c)` covers every dot of `n` up to `c` that exists for the key. This is sound although node-wide
/// counters leave gaps, because a coordinator sends a dot only after it is durable in its own record of the key. Any
/// node that learns of dot `c` thus also learns of every earlier dot of `n` for that key.
///
/// Entries are sorted by node, with one entry per node and counters of at least 1. Equal sets therefore have equal
/// values and equal encodings. Safe to use from any thread.
public struct VersionVector: Hashable, Sendable {
    /// The highest covered dot of each node, sorted by node.
    public private(set) var entries: [Dot]

    /// The maximum number of entries that `init(decoding:)` accepts. Real contexts stay far below it, and it bounds the
    /// size of forged ones.
    public static let actorsMax = 1_024
    /// The minimum size of an encoded entry: a node ID and a one-byte counter.
    private static let entryBytesMin = 9

    public init() { self.entries = [] }

    /// Creates a vector that covers `entries`, which may be in any order. The highest counter of each node is kept.
    public init(_ entries: [Dot]) {
        self.entries = []
        self.entries.reserveCapacity(entries.count)
        for dot in entries { self.record(dot) }
    }

    /// `entries` must be sorted by node, with one entry per node.
    init(sorted entries: [Dot]) {
        invariant(zip(entries, entries.dropFirst()).allSatisfy { $0.node < $1.node }, "entries unsorted: \(entries)")
        self.entries = entries
    }

    /// True when no dot is covered.
    public var isEmpty: Bool { self.entries.isEmpty }

    /// The highest covered counter of `node`; zero when none is.
    public func counter(of node: NodeID) -> UInt64 {
        let index = self.position(of: node)
        return index < self.entries.count && self.entries[index].node == node ? self.entries[index].counter : 0
    }

    /// Whether the vector includes the write `dot`.
    public func covers(_ dot: Dot) -> Bool { self.counter(of: dot.node) >= dot.counter }

    /// True when every dot that `other` covers is covered here too; equal vectors descend from each other.
    public func descends(from other: VersionVector) -> Bool {
        if other.entries.count > self.entries.count { return false }
        var index = 0
        for entry in other.entries {
            while index < self.entries.count, self.entries[index].node < entry.node { index += 1 }
            guard index < self.entries.count, self.entries[index].node == entry.node else { return false }
            guard self.entries[index].counter >= entry.counter else { return false }
            index += 1
        }
        return true
    }

    /// Extends the vector to cover everything that `other` covers. Allocates only if it must grow.
    public mutating func merge(_ other: VersionVector) {
        if self.entries.isEmpty {
            self.entries = other.entries
            return
        }
        if self.descends(from: other) { return }
        if other.descends(from: self) {
            self.entries = other.entries
            return
        }
        self.entries = Self.joined(self.entries, other.entries)
        invariant(self.descends(from: other), "join of \(other) lost an entry")
    }

    /// The vector that covers exactly the dots that both vectors cover.
    public func intersection(_ other: VersionVector) -> VersionVector {
        if other.descends(from: self) { return self }
        let common = self.entries.compactMap { entry -> Dot? in
            let counter = min(entry.counter, other.counter(of: entry.node))
            return counter == 0 ? nil : Dot(node: entry.node, counter: counter)
        }
        return VersionVector(sorted: common)
    }

    /// Raises the entry of the dot's node, if necessary, so that it covers `dot`.
    public mutating func record(_ dot: Dot) {
        let index = self.position(of: dot.node)
        if index < self.entries.count, self.entries[index].node == dot.node {
            if self.entries[index].counter < dot.counter { self.entries[index] = dot }
        } else {
            self.entries.insert(dot, at: index)
        }
    }

    /// Sets the entry of the dot's node to `dot`, even if the entry was higher.
    ///
    /// Only that node may call this, with the newest dot that it has issued. A higher entry must then have been forged.
    mutating func reset(to dot: Dot) {
        self.record(dot)
        self.entries[self.position(of: dot.node)] = dot
    }

    /// Stops covering the dot and all later ones of its node; those before it stay covered.
    mutating func lower(below dot: Dot) {
        let index = self.position(of: dot.node)
        guard index < self.entries.count, self.entries[index].node == dot.node else { return }
        guard self.entries[index].counter >= dot.counter else { return }
        if dot.counter == 1 {
            self.entries.remove(at: index)
        } else {
            self.entries[index] = Dot(node: dot.node, counter: dot.counter - 1)
        }
    }

    /// The index of the entry for `node`, or the index at which to insert it.
    func position(of node: NodeID) -> Int {
        var low = 0
        var high = self.entries.count
        while low < high {
            let middle = low + (high - low) / 2
            if self.entries[middle].node < node { low = middle + 1 } else { high = middle }
        }
        return low
    }

    private static func joined(_ a: [Dot], _ b: [Dot]) -> [Dot] {
        var result: [Dot] = []
        result.reserveCapacity(a.count + b.count)
        var i = 0
        var j = 0
        while i < a.count, j < b.count {
            if a[i].node == b[j].node {
                result.append(max(a[i], b[j]))
                i += 1
                j += 1
            } else if a[i].node < b[j].node {
                result.append(a[i])
                i += 1
            } else {
                result.append(b[j])
                j += 1
            }
        }
        result.append(contentsOf: a[i...])
        result.append(contentsOf: b[j...])
        return result
    }
}

// MARK: - Bytes (docs/internals/storage-format.md)

extension VersionVector {
    /// An upper bound on the encoded size.
    var encodedBytesMax: Int { 10 + self.entries.count * 18 }

    /// Appends the one canonical form: the count, then node (8 bytes, big-endian) and counter (varint) of each entry.
    public func encode(into buffer: inout ByteWriter) {
        buffer.writeVarint(UInt64(self.entries.count))
        for entry in self.entries {
            buffer.writeInteger(entry.node.rawValue)
            buffer.writeVarint(entry.counter)
        }
    }

    /// Skips an encoded vector. Returns false if it is truncated or malformed.
    static func skip(in buffer: inout ByteReader) -> Bool {
        guard let count = try? buffer.readVarint(), count <= UInt64(Self.actorsMax) else { return false }
        for _ in 0..<Int(count) {
            guard (try? buffer.readFixed(as: UInt64.self)) != nil, (try? buffer.readVarint()) != nil else {
                return false
            }
        }
        return true
    }

    /// Reads what `encode` wrote and leaves the rest of `buffer` unread.
    ///
    /// Refuses every other form: unsorted or repeated nodes, a counter of zero, more than `countMax` entries.
    public init(decoding buffer: inout ByteReader, countMax: Int = Self.actorsMax) throws(DecodeError) {
        let count = try Self.readCount(from: &buffer, countMax: countMax)
        var entries: [Dot] = []
        entries.reserveCapacity(count)
        var previous: Dot?
        for _ in 0..<count {
            let entry = try Self.readEntry(from: &buffer, after: previous)
            entries.append(entry)
            previous = entry
        }
        self.init(sorted: entries)
    }

    /// Reads the number of entries, with which an encoded vector begins.
    @inline(__always)
    static func readCount(from buffer: inout ByteReader, countMax: Int = Self.actorsMax) throws(DecodeError) -> Int {
        let count = try buffer.readVarint()
        guard count <= UInt64(countMax) else { throw .tooMany(count: count, countMax: UInt64(countMax)) }
        // A forged count must not reserve more memory than the remaining bytes could fill.
        guard Int(count) * Self.entryBytesMin <= buffer.readableBytes else { throw .truncated }
        return Int(count)
    }

    /// Reads the entry that follows `previous` in an encoded vector.
    @inline(__always)
    static func readEntry(from buffer: inout ByteReader, after previous: Dot?) throws(DecodeError) -> Dot {
        let node = NodeID(rawValue: try buffer.readFixed(as: UInt64.self))
        let counter = try buffer.readVarint()
        guard counter >= 1 else { throw .invalid(field: "version vector counter") }
        if let previous, previous.node >= node { throw .invalid(field: "version vector order") }
        return Dot(node: node, counter: counter)
    }
}
