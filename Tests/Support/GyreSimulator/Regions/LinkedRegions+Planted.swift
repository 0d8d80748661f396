import GyreBase
import GyreCausality
import GyreMessages
import GyreStorage
import NIOCore

/// Injected bugs in the links between regions.
extension LinkedRegions {
    private var bug: PlantedBug? { self.clusters[0].world.options.plantedBug }

    func overtakes(_ message: PeerMessage?) -> Bool {
        if case .tombstones? = message { self.bug == .linkWithoutMarker } else { false }
    }

    func tampered(_ message: PeerMessage, on way: Way) -> PeerMessage {
        switch (self.bug, message) {
        case (.collectInOneRegion, .tombstones(.listed(let round, _, let last))):
            let marks = self.worlds[way.region].members.flatMap { machine in
                machine.disk.engine.records.map(\.name).map { name in
                    let context = Siblings(context: machine.disk.siblings(name).context, sorted: [])
                    return TombstoneMark(
                        token: name.token, digest: RecordDigest(of: context.encoded, name: name).rawValue)
                }
            }
            return .tombstones(.listed(round: round, marks: marks.sorted(), last: last))
        case (.passBeforeMerged, _):
            guard let (tag, records) = message.recordsForRegion,
                !records.contains(where: { Siblings.isTail($0.record) })
            else { break }
            self.way(way.number, from: way.region)?.frames.append((self.now, .region(.merged(tag: tag, but: []))))
        case (.passMissingRecord, .exchanged(let tag, let step, .inners)):
            return .exchanged(tag: tag, step: step, .same)
        default: break
        }
        return message
    }
}
