public import GyreBase
public import GyreMessages

/// Finds keys that exist in both of two clusters, by a merge join of their listings. It keeps at most one page of each
/// listing.
public struct KeyJoin: Sendable {
    /// One of the two clusters.
    public enum Side: Sendable {
        case local
        case remote
    }

    /// A page that the join needs.
    public struct Request: Equatable, Sendable {
        public let side: Side
        public let from: ListPosition
    }

    private struct Cursor {
        /// The names that are not compared yet.
        var names: ArraySlice<ObjectName> = []
        var next: ListPosition? = .start

        /// No uncompared name comes before this position; nil if none is left.
        var lowerBound: ListPosition? { self.names.first.map { ListPosition(of: $0.token) } ?? self.next }
    }

    private var local = Cursor()
    private var remote = Cursor()
    /// The common keys found so far. The join stops at the first pair of pages that has any.
    public private(set) var collisions: [ObjectName] = []

    public init() {}

    /// The next page to fetch; nil once the result is known. It skips ranges in which the other side has no keys.
    public var request: Request? {
        guard self.collisions.isEmpty, let local = self.local.lowerBound, let remote = self.remote.lowerBound else {
            return nil
        }
        return Request(side: self.local.names.isEmpty ? .local : .remote, from: max(local, remote))
    }

    /// Adds the page that answers `request`. Returns false if the page is not a valid answer.
    public mutating func add(_ names: [ObjectName], next: ListPosition?, from side: Side) -> Bool {
        guard let request = self.request, request.side == side, next.map({ $0 > request.from }) ?? true,
            zip(names, names.dropFirst()).allSatisfy({ $0 < $1 })
        else { return false }
        switch side {
        case .local: self.local = Cursor(names: names[...], next: next)
        case .remote: self.remote = Cursor(names: names[...], next: next)
        }
        while let local = self.local.names.first, let remote = self.remote.names.first {
            if local == remote { self.collisions.append(local) }
            if local <= remote { self.local.names.removeFirst() }
            if remote <= local { self.remote.names.removeFirst() }
        }
        return true
    }
}
