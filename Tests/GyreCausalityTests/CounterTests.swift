import GyreBase
import GyreCausality
import NIOCore
import Testing

/// A counter as the set of all that ever happened to it, each with what it had seen: slow, and plainly right.
private struct NaiveCounter {
    enum Change {
        case put(Int64, HybridTime)
        case add(Int64)
        case end
    }

    var changes: [(dot: Dot, change: Change, seen: Set<Dot>)] = []

    /// The sum for somebody who knows `known`.
    func value(knowing known: Set<Dot>) -> Int64 {
        let changes = self.changes.filter { known.contains($0.dot) }
        func isOver(_ dot: Dot, by wanted: (Change) -> Bool) -> Bool {
            changes.contains { wanted($0.change) && $0.seen.contains(dot) }
        }
        var (base, latest): (Int64, (HybridTime, Dot)?) = (0, nil)
        var sum: Int64 = 0
        for (dot, change, _) in changes {
            switch change {
            case .put(let value, let time):
                if let latest, latest > (time, dot) { continue }
                latest = (time, dot)
                // A put that is deleted hides those before it as well.
                base = isOver(dot) { if case .end = $0 { true } else { false } } ? 0 : value
            case .add(let value): if !isOver(dot, by: { if case .add = $0 { false } else { true } }) { sum += value }
            case .end: break
            }
        }
        return base + sum
    }
}

private struct Replica {
    var siblings = Siblings()
    var known: Set<Dot> = []
}

@Suite("Counters") struct CounterTests {
    private static func version(_ dot: Dot, _ time: UInt64, _ metadata: VersionMetadata, _ value: String) -> Version {
        let date = HybridTime(wall: WallTime(milliseconds: 1_000_000 + time), logical: 0)
        return Version(dot: dot, time: date, expiry: nil, metadata: metadata, value: ByteBuffer(string: value))
    }

    @Test("have every increment in their sum once, but for those that a put or a delete had seen", arguments: 0..<400)
    func agreesWithHistory(_ seed: Int) throws {
        var random = SeededRandom(seed: UInt64(seed))
        var replicas = Array(repeating: Replica(), count: 3)
        var naive = NaiveCounter()
        for step in 1...40 {
            let place = Int(random.below(3))
            if random.below(3) == 0 {
                let other = replicas[Int(random.below(3))]
                replicas[place].siblings.merge(other.siblings)
                replicas[place].known.formUnion(other.known)
            } else {
                let dot = Dot(node: NodeID(rawValue: UInt64(place + 1)), counter: UInt64(step))
                let time = HybridTime(wall: WallTime(milliseconds: 1_000_000 + UInt64(step)), logical: 0)
                let number = Int64(random.below(100)) - 50
                let (change, metadata): (NaiveCounter.Change, VersionMetadata) =
                    switch random.below(8) {
                    case 0: (.put(number, time), .none)
                    case 1: (.end, Counter.ending)
                    default: (.add(number), Counter.adding(number))
                    }
                let version = Counter.version(
                    Self.version(dot, UInt64(step), metadata, "\(number)"), beside: replicas[place].siblings,
                    covered: { _ in true }, at: WallTime(milliseconds: 0))
                replicas[place].siblings.put(version, seen: .overwrite)
                naive.changes.append((dot, change, replicas[place].known))
                replicas[place].known.insert(dot)
            }
            let replica = replicas[place]
            var joined = Counter()
            for version in replica.siblings.versions { joined.join(Counter(version)) }
            #expect(joined.value == naive.value(knowing: replica.known), "step \(step)")
        }
        // All replicas come to the same, in whatever order they meet.
        var (one, other) = (replicas[0].siblings, replicas[2].siblings)
        for index in [1, 2] { one.merge(replicas[index].siblings) }
        for index in [0, 1] { other.merge(replicas[index].siblings) }
        #expect(one.encoded == other.encoded && one.showingLatest() == other.showingLatest())
    }

    @Test("have the bytes that the docs show") func bytes() {
        var siblings = Siblings()
        let put = Self.version(Dot(node: NodeID(rawValue: 10), counter: 3), 0, .none, "40")
        siblings.put(put, seen: .overwrite)
        let dot = Dot(node: NodeID(rawValue: 11), counter: 300)
        let version = Counter.version(
            Self.version(dot, 1, Counter.adding(2), ""), beside: siblings, covered: { _ in true },
            at: WallTime(milliseconds: 0))
        let field = version.metadata.fields[0]
        let bytes = field.value.readableBytesView.map { ($0 < 16 ? "0" : "") + String($0, radix: 16) }.joined()
        #expect(
            field.name == ByteBuffer(string: "\0tally")
                && bytes == "01020000000f42400000000000000000000a03000000000000002801000000000000000bac02040000")
    }

    @Test("stay small, however often they are deleted") func size() {
        var siblings = Siblings()
        for step in 1...2_000 as ClosedRange<UInt64> {
            let dot = Dot(node: NodeID(rawValue: 1 + step % 5), counter: step)
            let metadata = step % 2 == 0 ? Counter.ending : Counter.adding(1 << 40)
            let version = Counter.version(
                Self.version(dot, step, metadata, ""), beside: siblings, covered: { _ in true },
                at: WallTime(milliseconds: 0))
            siblings.put(version, seen: .overwrite)
        }
        #expect(siblings.encoded.readableBytes < 400)
    }

    @Test("show plain numbers, and keep what clients say about them to themselves") func shown() throws {
        var siblings = Siblings()
        let dot = Dot(node: NodeID(rawValue: 1), counter: 1)
        let type = try VersionMetadata(
            contentType: ByteBuffer(string: "text/plain"),
            fields: [MetadataField(name: ByteBuffer(string: "shop"), value: ByteBuffer(string: "north"))])
        siblings.put(Self.version(dot, 1, type, "41"), seen: .overwrite)
        let next = Dot(node: NodeID(rawValue: 2), counter: 1)
        let version = Counter.version(
            Self.version(next, 2, Counter.adding(1), "?"), beside: siblings, covered: { _ in true },
            at: WallTime(milliseconds: 0))
        #expect(version.value == ByteBuffer(string: "42") && version.metadata.shownFields.isEmpty && version.isCounter)
    }
}
