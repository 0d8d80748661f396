import GyreBase

/// The streams of reports that a tracking node receives, and whether any report is missing.
struct ReportStreams {
    private struct Stream {
        let id: UInt64
        var sequence: UInt64
        var heardAt: Instant
    }

    /// A stream counts as broken after this long without a report.
    private static let silenceMax = TimeSpan.seconds(3)

    private var streams: [NodeID: Stream] = [:]

    /// The peers that report their changes, in any order.
    var nodes: [NodeID] { Array(self.streams.keys) }

    /// Whether that peer is known to report its changes.
    func contains(_ node: NodeID) -> Bool { self.streams[node] != nil }

    /// Records a report. Returns false if earlier changes of the peer may have been missed.
    mutating func accept(stream id: UInt64, sequence: UInt64, from node: NodeID, at now: Instant) -> Bool {
        let known = self.streams[node]
        // A report that arrives out of order has already been counted as a gap.
        if let known, known.id == id, sequence <= known.sequence { return true }
        self.streams[node] = Stream(id: id, sequence: sequence, heardAt: now)
        return known?.id == id && known?.sequence == sequence - min(sequence, 1)
    }

    /// Returns whether the peer had a stream.
    mutating func remove(_ node: NodeID) -> Bool { self.streams.removeValue(forKey: node) != nil }

    /// Removes the streams that are silent, and returns whether there were any.
    mutating func removeSilent(at now: Instant) -> Bool {
        let count = self.streams.count
        self.streams = self.streams.filter { now.since($0.value.heardAt) < Self.silenceMax }
        return self.streams.count < count
    }
}
