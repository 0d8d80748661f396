public import GyreBase
public import GyreMessages

/// The history of one epoch of a change log (docs/internals/regions.md).
///
/// Each start of the node begins a new run with a random ID, and a feed token names the run that issued it. A disk that
/// was restored from a copy does not know the later runs, and its last run ends where the copy was taken.
public struct LogRuns: Field, Equatable {
    private struct Run: Equatable {
        let id: UInt64
        /// The last log position that belongs to this run. A feed token of this run with a later position is invalid.
        var end: UInt64
    }

    /// The maximum number of runs that are remembered. Feed tokens of older runs are treated as a gap.
    public static let countMax = 1_024

    public let epoch: UInt64
    /// The finished runs, oldest first.
    private var earlier: [Run] = []
    private var current: Run

    /// The history of an epoch that has had one run, whose ID is the epoch itself.
    public init(epoch: UInt64, end: UInt64) {
        self.epoch = epoch
        self.current = Run(id: epoch, end: end)
    }

    /// The ID that new tokens carry.
    public var currentID: UInt64 { self.current.id }

    /// Whether `place` names a known run and lies at or before that run's end.
    public func contains(_ place: FeedPlace) -> Bool {
        func matches(_ run: Run) -> Bool { run.id == place.epoch && place.position <= run.end }
        return matches(self.current) || self.earlier.contains(where: matches)
    }

    /// Makes the positions up to `position` a part of the current run.
    public mutating func extend(to position: UInt64) { self.current.end = max(self.current.end, position) }

    /// Ends the current run, and forgets the runs that end before `logStart`, the first entry that the log still has.
    public mutating func begin(_ id: UInt64, logStart: UInt64) {
        self.earlier.append(self.current)
        self.earlier = Array(self.earlier.filter { $0.end >= logStart }.suffix(Self.countMax))
        self.current = Run(id: id, end: self.current.end)
    }

    public func encode(into writer: inout ByteWriter) {
        writer.write(self.epoch, self.current.id, UInt64(self.earlier.count))
        for run in self.earlier { writer.write(run.id, run.end) }
    }

    public init(decoding reader: inout ByteReader) throws(DecodeError) {
        self.epoch = try reader.readVarint()
        self.current = Run(id: try reader.readVarint(), end: 0)
        let count = try reader.readVarint()
        guard count <= UInt64(Self.countMax) else { throw .tooMany(count: count, countMax: UInt64(Self.countMax)) }
        for _ in 0..<count { self.earlier.append(Run(id: try reader.readVarint(), end: try reader.readVarint())) }
    }
}
