import GyreStorage
import NIOCore

/// A FIFO queue of requests that other requests may overtake. It is drained in batches, called pieces. A `Mailbox` has
/// two lanes, and a request in one lane can wait for requests in the other.
struct Lane {
    private var waiting = CircularBuffer<(request: StorageRequest, after: Int)>()
    /// The total number of requests that have been taken.
    private(set) var taken = 0

    var isEmpty: Bool { self.waiting.isEmpty }
    /// The total number of requests that have been appended.
    var appended: Int { self.taken + self.waiting.count }

    /// Whether the first request may be taken, given that `passed` requests have left the other lane.
    func hasPiece(passed: Int) -> Bool { self.waiting.first.map { $0.after <= passed } ?? false }

    /// Whether the requests that may be taken include a merge.
    func hasMerge(passed: Int) -> Bool {
        self.waiting.first { $0.request.isMerge }.map { $0.after <= passed } ?? false
    }

    /// Appends a request that must wait until `after` requests have left the other lane.
    mutating func append(_ request: StorageRequest, after: Int = 0) { self.waiting.append((request, after)) }

    /// Moves a piece into `requests`: requests with a total weight of up to `weightMax`, or a single heavier one. The
    /// piece ends before a request whose weight is nil. `passed` is the number of requests that have left the other
    /// lane.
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
