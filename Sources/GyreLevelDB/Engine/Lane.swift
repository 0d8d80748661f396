import GyreStorage
import NIOCore

/// Requests that others overtake. They wait in their order and are taken in pieces.
struct Lane {
    private var waiting = CircularBuffer<(request: StorageRequest, after: Int)>()
    /// How many were ever taken.
    private(set) var taken = 0

    var isEmpty: Bool { self.waiting.isEmpty }
    /// How many were ever appended.
    var appended: Int { self.taken + self.waiting.count }

    /// Whether one may be taken when `passed` have left the other lane.
    func hasPiece(passed: Int) -> Bool { self.waiting.first.map { $0.after <= passed } ?? false }

    /// The position of the first merge that may overtake the requests before it. None may overtake a removal.
    func firstMerge(passed: Int) -> Int? {
        for (position, entry) in self.waiting.enumerated() {
            guard entry.after <= passed, !entry.request.isRemoval else { return nil }
            if entry.request.isMerge { return position }
        }
        return nil
    }

    /// Moves the consecutive merges that begin with `firstMerge` into `requests`, up to `countMax` of them.
    mutating func moveMerges(into requests: inout [StorageRequest], countMax: Int, passed: Int) {
        guard let position = self.firstMerge(passed: passed) else { return }
        let overtaken = Array(self.waiting.prefix(position))
        self.waiting.removeFirst(position)
        self.movePiece(into: &requests, weightMax: countMax, passed: passed) { $0.isMerge ? 1 : nil }
        for entry in overtaken.reversed() { self.waiting.prepend(entry) }
    }

    /// Appends a request; it is not taken before another lane has let `after` go.
    mutating func append(_ request: StorageRequest, after: Int = 0) { self.waiting.append((request, after)) }

    /// Moves a piece into `requests`: what weighs `weightMax` together, or a single one. `passed` have left the other lane. It ends
    /// before one that has no weight.
    mutating func movePiece(
        into requests: inout [StorageRequest], weightMax: Int, passed: Int = 0, weight: (StorageRequest) -> Int?
    ) {
        var sum = 0
        while let (request, after) = self.waiting.first, after <= passed {
            guard let own = weight(request), sum == 0 || sum + own <= weightMax else { break }
            sum += own
            requests.append(request)
            self.waiting.removeFirst(1)
            self.taken += 1
        }
    }
}
