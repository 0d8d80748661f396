import GyreBase
import GyreCausality
import NIOCore
import Testing

/// Collections against a naive twin, which keeps every addition as a thing of its own and what each side has seen removed.
struct CollectionTests {
    private struct Twin {
        /// Additions by name of the write, with the member and its value.
        var added: [Dot: [(key: String, value: Int)]] = [:]
        /// Additions that were replaced or removed, each as write and member.
        var gone: Set<String> = []

        mutating func join(_ other: Twin) {
            self.added.merge(other.added) { mine, _ in mine }
            self.gone.formUnion(other.gone)
        }

        func living(_ key: String) -> [(dot: Dot, value: Int)] {
            self.added.flatMap { dot, members in
                members.filter { $0.key == key && !self.gone.contains("\(dot) \(key)") }.map { (dot, $0.value) }
            }
        }

        mutating func replace(_ key: String, with value: Int?, by dot: Dot) {
            for (old, _) in self.living(key) { self.gone.insert("\(old) \(key)") }
            if let value { self.added[dot, default: []].append((key, value)) }
        }
    }

    private struct Side {
        var version: Version
        var twin = Twin()

        var collection: Collection {
            get throws { try #require(Collection(self.version)) }
        }
    }

    private static func bytes(_ text: String) -> ByteBuffer { ByteBuffer(string: text) }

    private static func version(_ collection: Collection, _ dot: Dot) -> Version {
        // Later writes have later dates, and no two the same.
        Version(
            dot: dot, time: HybridTime(rawValue: dot.counter << 8 | dot.node.rawValue), expiry: nil,
            metadata: collection.kind.metadata, value: collection.encoded)
    }

    @Test(arguments: [Collection.Kind.set, .hash, .sorted, .list], 0..<50)
    func sidesThatChangeApartAgreeWithTheTwin(kind: Collection.Kind, seed: UInt64) throws {
        var random = SeededRandom(seed: seed * 8 + UInt64(kind.rawValue))
        let first = Dot(node: NodeID(rawValue: 9), counter: 1)
        var sides = (0..<3).map { _ in Side(version: Self.version(Collection(kind), first)) }
        var counter: UInt64 = 1
        for _ in 0..<60 {
            let place = Int(random.below(3))
            if random.below(4) == 0 {
                // One side hears of another.
                let other = Int(random.below(3))
                var joined = try sides[place].collection
                joined.join(try sides[other].collection)
                sides[place].twin.join(sides[other].twin)
                counter += 1
                sides[place].version = Self.version(
                    joined, Dot(node: NodeID(rawValue: UInt64(place)), counter: counter))
                continue
            }
            counter += 1
            let dot = Dot(node: NodeID(rawValue: UInt64(place)), counter: counter)
            var collection = try sides[place].collection
            for _ in 0...random.below(3) {
                let key = "k\(random.below(5))"
                if random.below(3) == 0 {
                    collection.remove(Self.bytes(key), at: 0)
                    sides[place].twin.added[dot]?.removeAll { $0.key == key }
                    sides[place].twin.replace(key, with: nil, by: dot)
                } else {
                    let value = Int(random.below(1_000))
                    collection.put(Self.bytes(key), Self.bytes("\(value)"))
                    sides[place].twin.added[dot]?.removeAll { $0.key == key }
                    sides[place].twin.replace(key, with: value, by: dot)
                }
            }
            sides[place].version = Self.version(collection, dot)
        }
        let all = try sides.map { try $0.collection }
        let orders = [[0, 1, 2], [2, 1, 0], [1, 0, 2], [1, 2, 0, 1]]
        let results = orders.map { order in
            order.dropFirst().reduce(into: all[order[0]]) { $0.join(all[$1]) }
        }
        for result in results { #expect(result == results[0]) }
        let twin = sides.dropFirst().reduce(into: sides[0].twin) { $0.join($1.twin) }
        for number in 0..<5 {
            let living = twin.living("k\(number)")
            let latest = living.max { ($0.dot.counter, $0.dot.node) < ($1.dot.counter, $1.dot.node) }
            let shown = results[0].value(of: Self.bytes("k\(number)"), at: 0).map { String(buffer: $0) }
            #expect(shown == latest.map { "\($0.value)" }, "k\(number)")
        }
    }

    @Test func siblingsOfOneNodeHaveNotSeenEachOther() throws {
        var versions: [Collection] = []
        for counter in 1...2 as ClosedRange<UInt64> {
            var set = Collection(.set)
            set.put(Self.bytes("m\(counter)"))
            versions.append(
                try #require(Collection(Self.version(set, Dot(node: NodeID(rawValue: 1), counter: counter)))))
        }
        var joined = versions[1]
        joined.join(versions[0])
        #expect(joined.count(at: 0) == 2)
    }

    @Test func incrementsOfAFieldOnTwoSidesAddUp() throws {
        let start = Dot(node: NodeID(rawValue: 1), counter: 1)
        var base = Collection(.hash)
        base.put(Self.bytes("f"), Self.bytes("10"))
        let version = Self.version(base, start)
        var joined = try #require(Collection(version))
        for (node, change) in [(1, 5), (2, 7)] as [(UInt64, Int64)] {
            var side = try #require(Collection(version))
            side.add(change, to: Self.bytes("f"), at: 0)
            side.add(1, to: Self.bytes("f"), at: 0)
            #expect(side.value(of: Self.bytes("f"), at: 0) == Self.bytes("\(11 + change)"))
            let written = Self.version(side, Dot(node: NodeID(rawValue: node), counter: 2))
            joined.join(try #require(Collection(written)))
        }
        #expect(joined.value(of: Self.bytes("f"), at: 0) == Self.bytes("24"))
        joined.add(-24, to: Self.bytes("f"), at: 0)
        #expect(joined.value(of: Self.bytes("f"), at: 0) == Self.bytes("0"))
    }

    @Test func aCoordinatorAddsOnTopOfWhatItHasAddedBefore() throws {
        var siblings = Siblings()
        let now = WallTime(milliseconds: 1_000_000)
        // Three writers that have seen nothing, through one node.
        for counter in 1...3 as ClosedRange<UInt64> {
            var hash = Collection(.hash)
            hash.add(1, to: Self.bytes("f"), at: 0)
            let put = Self.version(hash, Dot(node: NodeID(rawValue: 1), counter: counter))
            siblings.put(Counter.version(put, beside: siblings, covered: { _ in false }, at: now), seen: .blind)
        }
        #expect(siblings.versions.count == 3)
        let shown = try #require(siblings.showingLatest().versions.first.flatMap { Collection($0) })
        #expect(shown.value(of: Self.bytes("f"), at: 0) == Self.bytes("3"))
    }

    @Test func whatADeleteHadSeenStaysAway() throws {
        var siblings = Siblings()
        var basket = Collection(.set)
        basket.put(Self.bytes("apple"))
        let (a, b) = (NodeID(rawValue: 1), NodeID(rawValue: 2))
        siblings.put(Self.version(basket, Dot(node: a, counter: 1)), seen: .blind)
        let context = siblings.context
        // One side adds to what the other one deletes.
        var more = try #require(Collection(siblings.versions[0]))
        more.put(Self.bytes("pear"))
        var other = siblings
        other.put(Self.version(more, Dot(node: b, counter: 1)), seen: .given(context))
        var end = try #require(Collection(siblings.versions[0]))
        end.removeAll()
        let now = WallTime(milliseconds: 1_000_000)
        let put = Version(
            dot: Dot(node: a, counter: 2), time: HybridTime(wall: now, logical: 0), expiry: nil,
            metadata: Counter.ending(.set), value: end.encoded)
        siblings.put(
            Counter.version(put, beside: siblings, covered: { context.covers($0.dot) }, at: now), seen: .given(context))
        #expect(siblings.kept(at: now).versions.isEmpty)
        siblings.merge(other)
        let latest = try #require(siblings.kept(at: now).versions.first)
        let shown = try #require(Collection(latest))
        #expect(shown.value(of: Self.bytes("pear"), at: 0) != nil)
        #expect(shown.count(at: 0) == 1)
    }

    @Test func theBytesAreFrozen() throws {
        var hash = Collection(.hash)
        hash.put(Self.bytes("a"), Self.bytes("1"), until: 300)
        let first = Self.version(hash, Dot(node: NodeID(rawValue: 1), counter: 7))
        var next = try #require(Collection(first))
        next.put(Self.bytes("b"), Self.bytes("2"))
        next.add(3, to: Self.bytes("c"), at: 0)
        let hex = next.encoded.readableBytesView.map {
            String($0, radix: 16).count == 1 ? "0" + String($0, radix: 16) : String($0, radix: 16)
        }
        #expect(
            hex.joined() == "0101000000000000000107030400000000000000000701ac020161013101016201320301630301000006")
        #expect(Collection(Self.version(next, Dot(node: NodeID(rawValue: 2), counter: 1)))?.count(at: 0) == 3)
    }

    @Test func damagedBytesAreNoCollection() throws {
        var set = Collection(.set)
        for index in 0..<20 { set.put(Self.bytes("m\(index)")) }
        let whole = set.encoded
        let dot = Dot(node: NodeID(rawValue: 1), counter: 1)
        var random = SeededRandom(seed: 4)
        for length in 0..<whole.readableBytes {
            let part = Version(
                dot: dot, time: .zero, expiry: nil, metadata: Collection.Kind.set.metadata,
                value: try #require(whole.getSlice(at: 0, length: length)))
            #expect(Collection(part) == nil)
            var spoilt = whole
            spoilt.setInteger(UInt8(random.below(256)), at: length)
            // Whatever it is taken for, nothing traps.
            _ = Collection(
                Version(dot: dot, time: .zero, expiry: nil, metadata: Collection.Kind.set.metadata, value: spoilt))
        }
    }
}
