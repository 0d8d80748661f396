import GyreBase
import NIOCore

// How a `MemoryEngine` reads its stored state.

extension TreeLog {
    init?(recovering trees: inout RecoveredTrees, from stored: [ByteBuffer: ByteBuffer]) {
        self.init(recovering: &trees) { key in
            stored[key]
        } records: { prefix, start in
            stored.filter { key, _ in
                key.readableBytesView.starts(with: prefix.readableBytesView)
                    && !key.readableBytesView.lexicographicallyPrecedes(start.readableBytesView)
            }.sorted { $0.key.readableBytesView.lexicographicallyPrecedes($1.key.readableBytesView) }
        }
    }
}

extension RecoveredState {
    /// The state of a store that has these documents. A `MemoryEngine` scans for tombstones and expired keys, so it has
    /// no index to build.
    init(documents: [StorageRequest.Document: ByteBuffer]) {
        self.init(members: documents[.members], buckets: documents[.buckets])
        self.isRefilled = documents[.refilled] != nil
        self.author = documents[.author].flatMap { RecoveredState.author(from: $0) }
        self.ring = documents[.ring]
        self.presence = documents[.presence]
        self.bucketLeaves = documents[.bucketLeaves]
        self.strictness = documents[.strictness]
        self.access = documents[.access]
        self.usage = documents[.usage]
        self.missedWrites = documents[.missedWrites]
        self.ballots = documents[.ballots]
        self.logRuns = documents[.logRuns]
        self.regions = documents[.regions]
        self.leases = documents[.leases]
        self.scrub = documents[.scrub]
        self.gaps = documents[.gaps].flatMap { try? GapDocument(decoding: $0) } ?? GapDocument()
    }
}
