import GyreBase
import GyreMessages
import NIOCore

/// How many replicas an operation needs of the owners that reads go to, and of those of the other ring. The two differ only while N
/// changes. Pure value.
package struct Needed: Hashable, Sendable, ExpressibleByIntegerLiteral {
    private let first: UInt8
    private let second: UInt8

    /// Of the owners that reads go to, and of the others.
    package init(_ first: Int, _ second: Int) {
        (self.first, self.second) = (UInt8(truncatingIfNeeded: first), UInt8(truncatingIfNeeded: second))
    }

    /// As many of both.
    package init(_ count: Int) { self.init(count, count) }

    /// As many of both.
    package init(integerLiteral count: Int) { self.init(count, count) }

    /// Of the owners that reads go to.
    var ofRead: Int { Int(self.first) }
    /// Of the owners of the other ring.
    var ofOther: Int { Int(self.second) }
    /// So many nodes it takes at least.
    var most: Int { Int(max(self.first, self.second)) }

    /// Whether it is less than `other` in some ring.
    func isBelow(_ other: Needed) -> Bool { self.first < other.first || self.second < other.second }

    /// The larger number of each ring.
    func raised(to other: Needed) -> Needed { Needed(max(self.ofRead, other.ofRead), max(self.ofOther, other.ofOther)) }

    /// The smaller number of each ring.
    func lowered(to other: Needed) -> Needed {
        Needed(min(self.ofRead, other.ofRead), min(self.ofOther, other.ofOther))
    }

    /// How many of `places` there are, and how many are needed, in the list of owners that is furthest from enough. Without `lists` both
    /// rings have the same owners.
    func tally(_ places: SlotSet, in lists: (SlotSet, SlotSet)?) -> Tally {
        guard let lists else { return Tally(got: places.count, needed: self.most) }
        let first = Tally(got: places.intersection(lists.0).count, needed: self.ofRead)
        let second = Tally(got: places.intersection(lists.1).count, needed: self.ofOther)
        return (first.got - first.needed, second.needed) <= (second.got - second.needed, first.needed) ? first : second
    }
}

/// The arithmetic of a quorum, as clients are told it.
struct Tally {
    let got: Int
    let needed: Int

    var isEnough: Bool { self.got >= self.needed }
    var failure: Failure { .unavailable(needed: UInt8(self.needed), got: UInt8(self.got)) }
}

/// N, R and W of the ring that reads go to, and of the other one while the ring changes; else twice the same.
struct Quorums {
    let read: Quorum
    let other: Quorum

    /// The larger N.
    var replicasMost: Int { max(self.read.replicas, self.other.replicas) }

    /// One number for each ring.
    @inline(__always)
    func each(_ number: (Quorum) -> Int) -> Needed { Needed(number(self.read), number(self.other)) }
}

/// How many replicas operations ask for. What a request leaves open is its bucket's choice, then the node's.
extension Node {
    /// N, R and W in force: those of the ring that reads go to.
    package var quorum: Quorum { self.ringChange.quorums?.read ?? self.options.quorum }

    var quorums: Quorums { self.ringChange.quorums ?? Quorums(read: self.options.quorum, other: self.options.quorum) }

    /// R and PR; nil when a number is not one of 1 to N.
    mutating func needed(by get: GetRequest) -> (all: Int, primaries: Int)? {
        let quorums = self.quorums
        guard get.reads.fits(quorums), get.primaryReads.fits(quorums) else { return nil }
        return self.neededToRead(in: get.name.bucket, get.reads, primaries: get.primaryReads)
    }

    /// R and PR of an admitted request in the ring that reads go to. A number from a larger N counts as all replicas.
    mutating func neededToRead(
        in bucket: ByteBuffer, _ reads: QuorumSize, primaries: QuorumSize
    ) -> (all: Int, primaries: Int)? {
        let properties = self.buckets.table.properties(of: bucket)
        let quorum = self.quorum
        return quorum.sizes(
            reads.filled(by: properties?.reads), primaries.filled(by: properties?.primaryReads),
            standard: quorum.reads)
    }

    /// W and PW in each ring; nil when a number is not one of 1 to N.
    mutating func needed(by write: WriteRequest, in quorums: Quorums) -> (all: Needed, primaries: Needed)? {
        let (bucket, wanted) = (self.buckets.table.properties(of: write.name.bucket), write.sizes)
        guard wanted.all.fits(quorums), wanted.primaries.fits(quorums) else { return nil }
        let all = wanted.all.filled(by: bucket?.writes)
        let primaries = wanted.primaries.filled(by: bucket?.primaryWrites)
        guard let first = quorums.read.sizes(all, primaries, standard: quorums.read.writes),
            let second = quorums.other.sizes(all, primaries, standard: quorums.other.writes)
        else { return nil }
        return (Needed(first.all, second.all), Needed(first.primaries, second.primaries))
    }

    /// The same for either.
    mutating func needed(by request: ClientRequest) -> (all: Needed, primaries: Needed)? {
        switch request {
        case .get(let get): self.needed(by: get).map { (Needed($0.all), Needed($0.primaries)) }
        case .write(let write): self.needed(by: write, in: self.quorums)
        case .list, .admin: (1, 0)
        }
    }

    /// How many owners a listing of that bucket asks, or one of all buckets.
    mutating func neededToList(_ bucket: ByteBuffer?) -> Int {
        let (size, quorum) = (bucket.flatMap { self.buckets.table.properties(of: $0) }?.reads ?? .standard, self.quorum)
        return quorum.size(size, standard: quorum.reads) ?? quorum.reads
    }

    /// How many disks have a write of that bucket before its client is told, unless the request asks for another number.
    mutating func standardWrites(of bucket: ByteBuffer) -> Needed {
        let size = self.buckets.table.properties(of: bucket)?.writes ?? .standard
        return self.quorums.each { $0.size(size, standard: $0.writes) ?? $0.writes }
    }

    /// So many owners have one among them that has every acknowledged write.
    mutating func overlap(in bucket: ByteBuffer) -> Needed {
        let (writes, quorums) = (self.standardWrites(of: bucket), self.quorums)
        return Needed(quorums.read.replicas - writes.ofRead + 1, quorums.other.replicas - writes.ofOther + 1)
    }
}

extension Quorum {
    /// How many replicas are asked for, and how many of them must be owners.
    func sizes(_ wanted: QuorumSize, _ primaries: QuorumSize, standard: Int) -> (all: Int, primaries: Int)? {
        guard let all = self.size(wanted, standard: standard) else { return nil }
        switch primaries {
        case .standard: return (all, 0)
        case .matching: return (all, all)
        case .one, .quorum, .all, .count: return self.size(primaries, standard: standard).map { (max(all, $0), $0) }
        }
    }

    /// A number is cut to N: a bucket may have it from a larger N, and a request from the other ring.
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
    /// The request's own size, else the bucket's.
    fileprivate func filled(by bucket: QuorumSize?) -> QuorumSize { self == .standard ? bucket ?? self : self }

    /// Whether a request may ask for it.
    fileprivate func fits(_ quorums: Quorums) -> Bool {
        if case .count(let count) = self { count >= 1 && Int(count) <= quorums.replicasMost } else { true }
    }
}
