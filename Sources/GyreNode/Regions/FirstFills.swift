import GyreBase
import GyreMessages

/// The progress of the local region's first fills. A *first fill* receives the keys that another region had when it was
/// linked. A link without an entry counts as filled.
///
/// The progress is not part of the table of regions, which is sent to other regions before their format is known.
struct FirstFills {
    /// Sorted by source.
    private(set) var entries: [FirstFill] = []

    init(_ entries: [FirstFill]) { _ = self.merge(entries) }

    /// Whether the local region is still waiting for the keys of `source`.
    func isRunning(from source: UInt64) -> Bool {
        self.entries.contains { $0.source == source && $0.stage != .finished }
    }

    /// Keeps the later stage of each fill. Returns true if anything has changed.
    mutating func merge(_ fills: [FirstFill]) -> Bool {
        var hasChanged = false
        for fill in fills.prefix(RegionRecord.countMax) {
            let index = self.entries.firstIndex { $0.source >= fill.source } ?? self.entries.count
            if index < self.entries.count, self.entries[index].source == fill.source {
                guard self.entries[index].stage.rawValue < fill.stage.rawValue else { continue }
                self.entries[index] = fill
            } else {
                guard self.entries.count < RegionRecord.countMax else { continue }
                self.entries.insert(fill, at: index)
            }
            hasChanged = true
        }
        return hasChanged
    }
}

/// Tracks whether the local region has received the keys that the other regions had when they were linked.
extension Node {
    /// The region whose keys this node must have before it is ready for clients; nil if it waits for none.
    public var regionAwaitedForReadiness: String? {
        guard !self.regions.isRemoved else { return nil }
        for fill in self.regions.fills.entries where fill.stage == .runningFromEmpty {
            if let record = self.regions.staged[fill.source], !record.isRemoved { return record.region }
        }
        return nil
    }

    /// Merges `RegionRecord`s that came from another region, and begins a first fill from each new region among them.
    ///
    /// The fills reach the disk in the same write as the links.
    mutating func learnLinks(_ records: [RegionRecord], isEmpty: Bool = false) {
        let stage: FirstFill.Stage = isEmpty && !self.isLinked ? .runningFromEmpty : .running
        let state = self.regions
        let added = records.filter { !$0.isRemoved && $0.region != state.name && state.staged[$0.name] == nil }
        _ = state.fills.merge(added.map { FirstFill(source: $0.name, stage: stage) })
        self.learn(records)
    }

    /// Another member has sent its fills.
    mutating func onFills(_ fills: [FirstFill]) {
        guard self.regions.fills.merge(fills) else { return }
        self.keepRegions()
    }

    mutating func tellFills(to member: NodeID) {
        let fills = self.regions.fills.entries
        if !fills.isEmpty { self.send(member, .region(.fills(fills))) }
    }

    /// Ends the first fill from a region once all its nodes have reported a complete comparison.
    mutating func continueFill(from remote: RemoteRegion) {
        guard self.regions.fills.isRunning(from: remote.record.name), let view = remote.view,
            remote.incoming.isCompared(by: remote.members.map(\.node), inView: view.hash)
        else { return }
        _ = self.regions.fills.merge([FirstFill(source: remote.record.name, stage: .finished)])
        self.event(.region(remote.record.region, "has finished the first fill of this region"))
        self.keepRegions()
    }
}
