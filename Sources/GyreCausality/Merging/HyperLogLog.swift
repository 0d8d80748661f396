public import NIOCore

/// Estimates how many different elements were added, in the string format of Redis
/// (docs/internals/causality.md#merging). A join keeps the maximum of each register, so it is commutative, associative
/// and idempotent.
public struct HyperLogLog: Sendable {
    /// The error for a string that is not a valid HyperLogLog.
    public enum Flaw: Error { case otherString, damaged }

    private typealias Register = (index: Int, rank: UInt8)

    private static let magic: UInt32 = 0x4859_4C4C
    private static let (indexBits, registers) = (14, 1 << 14)
    private static let (headerBytes, denseBytes) = (16, 12_288)
    /// The dense encoding is used above this length (the Redis default), or if a register's value exceeds this rank.
    private static let (sparseBytesMax, sparseRankMax) = (3_000, 32 as UInt8)

    /// The nonzero registers, sorted by index. Used while `dense` is empty.
    private var sparse: [Register] = []
    /// Six bits per register, least significant first. A spare byte at the end lets every register be read as two
    /// bytes.
    private var dense: [UInt8] = []

    public init() {}

    /// Reads either encoding. The count that Redis caches in the header is ignored.
    public init(_ string: ByteBuffer) throws(Flaw) {
        var rest = string
        guard let (magic, encoding, _) = rest.readMultipleIntegers(as: (UInt32, UInt32, UInt64).self),
            magic == Self.magic, encoding >> 24 == 1 || encoding >> 24 == 0 && rest.readableBytes == Self.denseBytes
        else { throw .otherString }
        if encoding >> 24 == 0 {
            self.dense = Array(buffer: rest) + [0]
            return
        }
        var index = 0
        while index < Self.registers, let code = rest.readInteger(as: UInt8.self) {
            switch code >> 6 {
            case 0: index += Int(code) + 1
            case 1:
                guard let low = rest.readInteger(as: UInt8.self) else { throw .damaged }
                index += (Int(code & 0x3F) << 8 | Int(low)) + 1
            default:
                for _ in 0...code & 3 {
                    self.sparse.append((index, (code >> 2 & 0x1F) + 1))
                    index += 1
                }
            }
        }
        guard index == Self.registers, rest.readableBytes == 0 else { throw .damaged }
    }

    /// The Redis string encoding. The cached count in its header is marked as out of date.
    public var encoded: ByteBuffer {
        var string = ByteBuffer()
        string.writeMultipleIntegers(Self.magic, UInt32(self.dense.isEmpty ? 1 << 24 : 0), 0x80 as UInt64)
        guard self.dense.isEmpty else {
            string.writeBytes(self.dense.dropLast())
            return string
        }
        var (rest, next) = (self.sparse[...], 0)
        while next < Self.registers {
            let zeros = (rest.first?.index ?? Self.registers) - next
            if zeros > 64 {
                string.writeInteger(0x4000 | UInt16(zeros - 1))
            } else if zeros > 0 {
                string.writeInteger(UInt8(zeros - 1))
            }
            guard let (index, rank) = rest.first else { break }
            next = index
            while next < index + 4, let same = rest.first, same == (next, rank) {
                (rest, next) = (rest.dropFirst(), next + 1)
            }
            string.writeInteger(0x80 | (rank - 1) << 2 | UInt8(next - index - 1))
        }
        guard string.readableBytes > Self.sparseBytesMax else { return string }
        var copy = self
        copy.makeDense()
        return copy.encoded
    }

    // MARK: - Registers

    /// Adds an element; true if that has changed a register.
    public mutating func add(_ element: ByteBuffer) -> Bool {
        let hash = Self.murmur64A(element)
        let zeros = min((hash >> Self.indexBits).trailingZeroBitCount, 64 - Self.indexBits)
        return self.raise((Int(hash % UInt64(Self.registers)), UInt8(zeros + 1)))
    }

    /// Merges the elements of `other` into this HyperLogLog.
    public mutating func join(_ other: HyperLogLog) {
        guard !other.dense.isEmpty else { return other.visit { _ = self.raise($0) } }
        self.makeDense()
        // One command may join thousands of values, so process four registers (three bytes) at a time.
        self.dense.withUnsafeMutableBufferPointer { target in
            other.dense.withUnsafeBufferPointer { theirs in
                for at in stride(from: 0, to: Self.denseBytes, by: 3) {
                    let a = UInt32(target[at]) | UInt32(target[at + 1]) << 8 | UInt32(target[at + 2]) << 16
                    let b = UInt32(theirs[at]) | UInt32(theirs[at + 1]) << 8 | UInt32(theirs[at + 2]) << 16
                    let low: UInt32 = max(a & 0x3F, b & 0x3F) | max(a & 0xFC0, b & 0xFC0)
                    let high: UInt32 = max(a & 0x3F000, b & 0x3F000) | max(a & 0xFC0000, b & 0xFC0000)
                    target[at] = UInt8(truncatingIfNeeded: low)
                    target[at + 1] = UInt8(truncatingIfNeeded: (low | high) >> 8)
                    target[at + 2] = UInt8(truncatingIfNeeded: high >> 16)
                }
            }
        }
    }

    /// Calls `body` for each nonzero register.
    private func visit(_ body: (Register) -> Void) {
        guard !self.dense.isEmpty else { return self.sparse.forEach(body) }
        for index in 0..<Self.registers {
            let rank = self[dense: index]
            if rank > 0 { body((index, rank)) }
        }
    }

    private subscript(dense index: Int) -> UInt8 {
        get {
            let (byte, shift) = (6 * index).quotientAndRemainder(dividingBy: 8)
            return (self.dense[byte] >> shift | self.dense[byte + 1] << (8 - shift)) & 0x3F
        }
        set {
            let ((byte, shift), flipped) = (
                (6 * index).quotientAndRemainder(dividingBy: 8), self[dense: index] ^ newValue
            )
            self.dense[byte] ^= flipped << shift
            self.dense[byte + 1] ^= flipped >> (8 - shift)
        }
    }

    private mutating func raise(_ new: Register) -> Bool {
        if new.rank > Self.sparseRankMax || self.sparse.count > Self.sparseBytesMax { self.makeDense() }
        guard self.dense.isEmpty else {
            guard self[dense: new.index] < new.rank else { return false }
            self[dense: new.index] = new.rank
            return true
        }
        let place = self.sparse.indices.firstPlace { self.sparse[$0].index >= new.index }
        if place == self.sparse.count || self.sparse[place].index != new.index {
            self.sparse.insert((new.index, 0), at: place)
        }
        guard self.sparse[place].rank < new.rank else { return false }
        self.sparse[place] = new
        return true
    }

    private mutating func makeDense() {
        guard self.dense.isEmpty else { return }
        self.dense = Array(repeating: 0, count: Self.denseBytes + 1)
        for (index, rank) in self.sparse { self[dense: index] = rank }
        self.sparse = []
    }

    /// Austin Appleby's MurmurHash64A with the Redis seed, so that an imported HyperLogLog recognizes its elements.
    private static func murmur64A(_ bytes: ByteBuffer) -> UInt64 {
        let factor: UInt64 = 0xC6A4_A793_5BD1_E995
        func folded(_ word: UInt64) -> UInt64 { word ^ word >> 47 }
        var (rest, hash) = (bytes, 0xADC8_3B19 ^ UInt64(bytes.readableBytes) &* factor)
        while let word = rest.readInteger(endianness: .little, as: UInt64.self) {
            hash = (hash ^ folded(word &* factor) &* factor) &* factor
        }
        if rest.readableBytes > 0 {
            let tail: UInt64 = rest.readableBytesView.reversed().reduce(0) { $0 << 8 | UInt64($1) }
            hash = (hash ^ tail) &* factor
        }
        return folded(folded(hash) &* factor)
    }

    // MARK: - Counting

    /// The estimated number of elements. Like Redis, this uses Otmar Ertl's improved estimator.
    public var count: Int64 {
        var shares = [Double](repeating: 0, count: 64)
        let (all, highest) = (Double(Self.registers), 65 - Self.indexBits)
        self.visit { shares[Int($0.rank)] += 1 / all }
        let (empty, notFull) = (1 - shares.reduce(0, +), 1 - shares[highest])
        guard empty < 1 else { return 0 }
        // Two series correct for empty and for full registers; later terms are too small to count.
        var (sigma, power, tau, root) = (empty, empty, 1 - notFull, notFull)
        for term in 0..<60 {
            (power, root) = (power * power, root.squareRoot())
            sigma += power * Double(1 << term)
            tau -= (1 - root) * (1 - root) / Double(2 << term)
        }
        let mean = shares[1..<highest].reversed().reduce(tau / 3) { ($0 + $1) / 2 } + sigma
        let twiceLn2 = 1.386_294_361_119_890_6
        return Int64(exactly: (all / twiceLn2 / mean).rounded()) ?? .max
    }
}
