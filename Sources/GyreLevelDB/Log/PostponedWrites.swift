import GyreBase
import GyreStorage

/// The requests that the writer has set aside, in their original order.
///
/// The first request exceeds `LevelDBOptions.shortBytesMax`, and another thread prepares it. The others exceed it too,
/// or must not overtake an earlier one. Nothing changes the objects of the first request while it is here.
struct PostponedWrites {
    private(set) var requests: [StorageRequest] = []
    /// Whether any postponed request is a background request.
    private(set) var hasBackground = false
    /// The objects whose later writes must wait.
    private var names: Set<ObjectName> = []
    /// The objects whose later writes must wait only if they are background merges.
    private var backgroundNames: Set<ObjectName> = []

    /// Whether `request` must be postponed too. A background request runs after all requests that were queued before
    /// it.
    ///
    /// Background merges are the exception: they wait only for writes to the same object. A read that holds the lock of
    /// a strict key may be waiting for such a merge.
    func blocks(_ request: StorageRequest) -> Bool {
        guard !self.requests.isEmpty else { return false }
        if request.isBackground, !request.isMerge { return true }
        guard let name = request.written else { return false }
        return self.names.contains(name) || request.isBackground && self.backgroundNames.contains(name)
    }

    mutating func append(_ request: StorageRequest) {
        // Only the first request is being prepared. Client writes may still overtake later background requests.
        if self.requests.isEmpty || !request.isBackground {
            self.names.formUnion(Self.names(changedBy: request))
        } else {
            self.backgroundNames.formUnion(Self.names(changedBy: request))
        }
        if request.isBackground { self.hasBackground = true }
        self.requests.append(request)
    }

    private static func names(changedBy request: StorageRequest) -> [ObjectName] {
        switch request {
        case .remove(_, let objects): objects.map(\.name)
        case .collect(_, let name, _, _, _): [name]
        default: request.written.map { [$0] } ?? []
        }
    }
}

extension StorageRequest {
    var isMerge: Bool { if case .merge = self { true } else { false } }
}
