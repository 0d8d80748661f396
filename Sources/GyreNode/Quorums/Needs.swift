import GyreBase
import GyreMessages
public import NIOCore

/// The number of replicas that an operation needs in the read ring (the ring that serves reads) and in the other ring
/// of a ring change. The two numbers differ only while N changes.
public struct Needed: Hashable, Sendable, ExpressibleByIntegerLiteral {
    private let first: UInt8
    private let second: UInt8

    /// `first` is the number for the read ring, and `second` the number for the other ring.
    public init(_ first: Int, _ second: Int) {
        (self.first, self.second) = (UInt8(truncatingIfNeeded: first), UInt8(truncatingIfNeeded: second))
    }

    /// Uses the same number for both rings.
    public init(_ count: Int) { self.init(count, count) }

    /// Uses the same number for both rings.
    public init(integerLiteral count: Int) { self.init(count, count) }

    /// The number needed in the read ring.
    var ofRead: Int { Int(self.first) }
    /// The number needed in the other ring.
    var ofOther: Int { Int(self.second) }
    /// The larger of the two numbers. At least this many distinct nodes must answer.
    var most: Int { Int(max(self.first, self.second)) }

    /// Whether the number is lower than in `other` for at least one ring.
    func isBelow(_ other: Needed) -> Bool { self.first < other.first || self.second < other.second }

    /// Returns the larger number for each ring.
    func raised(to other: Needed) -> Needed { Needed(max(self.ofRead, other.ofRead), max(self.ofOther, other.ofOther)) }

    /// Returns the smaller number for each ring.
    func lowered(to other: Needed) -> Needed {
        Needed(min(self.ofRead, other.ofRead), min(self.ofOther, other.ofOther))
    }

    /// Counts `places` against the quorum of each ring, and returns the tally that is furthest from its quorum. `lists`
    /// is nil if both rings have the same owners.
    func tally(_ places: SlotSet, in lists: (SlotSet, SlotSet)?) -> Tally {
        guard let lists else { return Tally(got: places.count, needed: self.most) }
        let first = Tally(got: places.intersection(lists.0).count, needed: self.ofRead)
        let second = Tally(got: places.intersection(lists.1).count, needed: self.ofOther)
        return (first.got - first.needed, second.needed) <= (second.got - second.needed, first.needed) ? first : second
    }
}

/// The numbers of available and required replicas, as reported to clients.
struct Tally {
    let got: Int
    let needed: Int

    var isEnough: Bool { self.got >= self.needed }
    var failure: Failure { .unavailable(needed: UInt8(self.needed), got: UInt8(self.got)) }
}

/// N, R and W of the read ring and of the other ring. They are equal unless the ring is changing.
struct Quorums {
    let read: Quorum
    let other: Quorum

    /// The larger N.
    var replicasMost: Int { max(self.read.replicas, self.other.replicas) }

    /// Computes one number for each ring.
    @inline(__always)
    func each(_ number: (Quorum) -> Int) -> Needed { Needed(number(self.read), number(self.other)) }
}

/// The quorum sizes of operations. A size that the request omits comes from the bucket, and otherwise from the node.
extension Node {
    /// The current N, R and W. During a ring change, they come from the ring that serves reads.
    public var quorum: Quorum { self.ringChange.quorums?.read ?? self.options.quorum }

    var quorums: Quorums { self.ringChange.quorums ?? Quorums(read: self.options.quorum, other: self.options.quorum) }

    /// Returns R and PR, or nil if the request specifies a number outside 1 to N.
    mutating func needed(by get: borrowing GetRequest) -> (all: Int, primaries: Int)? {
        let quorums = self.quorums
        guard get.reads.fits(quorums), get.primaryReads.fits(quorums) else { return nil }
        return self.neededToRead(in: get.name.bucket, get.reads, primaries: get.primaryReads)
    }

    /// Returns R and PR of an admitted request in the read ring. A number above N is reduced to N.
    mutating func neededToRead(
        in bucket: ByteBuffer, _ reads: QuorumSize, primaries: QuorumSize
    ) -> (all: Int, primaries: Int)? {
        let properties = self.buckets.table.properties(of: bucket)
        let quorum = self.quorum.forBucket(bucket)
        return quorum.sizes(
            reads.filled(by: properties?.reads), primaries.filled(by: properties?.primaryReads),
            standard: quorum.reads)
    }

    /// Returns W and PW for each ring, or nil if the request specifies a number outside 1 to N.
    mutating func needed(by write: WriteRequest, in quorums: Quorums) -> (all: Needed, primaries: Needed)? {
        let (bucket, wanted) = (self.buckets.table.properties(of: write.name.bucket), write.sizes)
        guard wanted.all.fits(quorums), wanted.primaries.fits(quorums) else { return nil }
        let all = wanted.all.filled(by: bucket?.writes)
        let primaries = wanted.primaries.filled(by: bucket?.primaryWrites)
        let standard = quorums.each { $0.forBucket(write.name.bucket).writes }
        guard let first = quorums.read.sizes(all, primaries, standard: standard.ofRead),
            let second = quorums.other.sizes(all, primaries, standard: standard.ofOther)
        else { return nil }
        return (Needed(first.all, second.all), Needed(first.primaries, second.primaries))
    }

    /// Returns R and PR for a get, or W and PW for a write.
    mutating func needed(by request: ClientRequest) -> (all: Needed, primaries: Needed)? {
        switch request {
        case .get(let get): self.needed(by: get).map { (Needed($0.all), Needed($0.primaries)) }
        case .write(let write): self.needed(by: write, in: self.quorums)
        case .query(let query): self.needed(by: query)
        case .list, .admin: (1, 0)
        }
    }

    @inline(never)
    private mutating func needed(by query: QueryRequest) -> (all: Needed, primaries: Needed)? {
        guard query.reads.fits(self.quorums) else { return nil }
        return self.neededToRead(in: query.range.bucket, query.reads, primaries: .standard).map {
            (Needed($0.all), Needed($0.all))
        }
    }

    /// The number of owners that a listing asks. `bucket` is nil for a listing of all buckets.
    public mutating func neededToList(_ bucket: ByteBuffer?) -> Int {
        guard let bucket else { return self.quorum.reads }
        let size = self.buckets.table.properties(of: bucket)?.reads ?? .standard
        let quorum = self.quorum.forBucket(bucket)
        return quorum.size(size, standard: quorum.reads) ?? quorum.reads
    }

    /// The default W of `bucket`.
    mutating func standardWrites(of bucket: ByteBuffer) -> Needed {
        let size = self.buckets.table.properties(of: bucket)?.writes ?? .standard
        return self.quorums.each { $0.size(size, standard: $0.forBucket(bucket).writes) ?? $0.writes }
    }

    /// N − W + 1: for any acknowledged write, a set of this many owners includes one that stores it.
    mutating func overlap(in bucket: ByteBuffer) -> Needed {
        let (writes, quorums) = (self.standardWrites(of: bucket), self.quorums)
        return Needed(quorums.read.replicas - writes.ofRead + 1, quorums.other.replicas - writes.ofOther + 1)
    }
}

extension Quorum {
    /// Resolves two quorum sizes to the number of replicas needed and the number of those that must be owners.
    func sizes(_ wanted: QuorumSize, _ primaries: QuorumSize, standard: Int) -> (all: Int, primaries: Int)? {
        guard let all = self.size(wanted, standard: standard) else { return nil }
        switch primaries {
        case .standard: return (all, 0)
        case .matching: return (all, all)
        case .one, .quorum, .all, .count: return self.size(primaries, standard: standard).map { (max(all, $0), $0) }
        }
    }

    /// Whether R and W are both majorities in a bucket with these properties.
    func hasMajorities(with properties: BucketProperties?) -> Bool {
        let reads = self.sizes(
            properties?.reads ?? .standard, properties?.primaryReads ?? .standard, standard: self.reads)
        let writes = self.sizes(
            properties?.writes ?? .standard, properties?.primaryWrites ?? .standard, standard: self.writes)
        guard let reads, let writes else { return false }
        return min(reads.all, writes.all) >= self.majority
    }

    /// Resolves a quorum size. A count is capped at N, because a bucket's setting may date from a larger N, and a
    /// request's count may be meant for the other ring.
    fileprivate func size(_ wanted: QuorumSize, standard: Int) -> Int? {
        switch wanted {
        case .standard: standard
        case .one: 1
        case .quorum: self.majority
        case .all: self.replicas
        case .count(let count): min(max(Int(count), 1), self.replicas)
        case .matching: nil
        }
    }
}

extension QuorumSize {
    /// Returns this size if the request specified one, and otherwise the bucket's size.
    fileprivate func filled(by bucket: QuorumSize?) -> QuorumSize { self == .standard ? bucket ?? self : self }

    /// Whether this size is valid in a request.
    fileprivate func fits(_ quorums: Quorums) -> Bool {
        if case .count(let count) = self { count >= 1 && Int(count) <= quorums.replicasMost } else { true }
    }
}
