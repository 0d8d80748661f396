public import GyreBase

/// A set of `RecordOrigin`s that only grows. It is stored as ranges of consecutive numbers, so its size depends on the
/// origins that it lacks, and not on those that it contains.
public struct OriginSet: Hashable, Sendable {
    fileprivate struct Run: Hashable, Sendable {
        let series: UInt64
        let first: UInt64
        var last: UInt64

        /// Whether `next` begins after a gap, or belongs to a later series.
        func isSeparate(from next: Run) -> Bool {
            guard self.series == next.series else { return self.series < next.series }
            return self.last < next.first && next.first - self.last > 1
        }
    }

    /// The runs in ascending order. Each is separate from the next, so equal sets have equal runs.
    private var runs: [Run] = []

    /// Creates an empty set.
    public init() {}

    public init(_ origins: [RecordOrigin]) {
        self.init(runs: origins.map { Run(series: $0.series, first: $0.number, last: $0.number) })
    }

    private init(runs: [Run]) {
        for run in runs.sorted(by: { ($0.series, $0.first) < ($1.series, $1.first) }) {
            if let previous = self.runs.last, !previous.isSeparate(from: run) {
                self.runs[self.runs.count - 1].last = max(previous.last, run.last)
            } else {
                self.runs.append(run)
            }
        }
    }

    public var isEmpty: Bool { self.runs.isEmpty }

    /// The number of ranges, which determines the size of the set in memory and on disk.
    public var rangeCount: Int { self.runs.count }

    public func contains(_ origin: RecordOrigin) -> Bool {
        var low = 0
        var high = self.runs.count
        while low < high {
            let middle = (low + high) / 2
            let run = self.runs[middle]
            if (run.series, run.last) < (origin.series, origin.number) { low = middle + 1 } else { high = middle }
        }
        return low < self.runs.count && self.runs[low].series == origin.series && self.runs[low].first <= origin.number
    }

    public func union(_ other: OriginSet) -> OriginSet {
        other.isEmpty || self == other ? self : OriginSet(runs: self.runs + other.runs)
    }
}

extension OriginSet.Run: Field {
    fileprivate func encode(into writer: inout ByteWriter) {
        writer.writeInteger(self.series)
        writer.writeVarint(self.first)
        writer.writeVarint(self.last)
    }

    fileprivate init(decoding reader: inout ByteReader) throws(DecodeError) {
        self.series = try reader.readFixed()
        self.first = try reader.readVarint()
        self.last = try reader.readVarint()
        guard self.first <= self.last else { throw .invalid(field: "origin range") }
    }
}

extension OriginSet: Field {
    public func encode(into writer: inout ByteWriter) { self.runs.encode(into: &writer) }

    public init(decoding reader: inout ByteReader) throws(DecodeError) {
        let runs: [Run] = try reader.read()
        guard zip(runs, runs.dropFirst()).allSatisfy({ $0.isSeparate(from: $1) }) else {
            throw .invalid(field: "origin ranges")
        }
        self.runs = runs
    }
}
