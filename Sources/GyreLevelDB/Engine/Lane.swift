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

    /// Whether a merge is among those that may be taken.
    func hasMerge(passed: Int) -> Bool {
        self.waiting.first { $0.request.isMerge }.map { $0.after <= passed } ?? false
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
            guard let requestWeight = weight(request), sum == 0 || sum + requestWeight <= weightMax else { break }
            sum += requestWeight
            requests.append(request)
            self.waiting.removeFirst(1)
            self.taken += 1
        }
    }
}
