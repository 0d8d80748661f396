import GyreStorage

/// Requests that others overtake. They wait in their order and are taken in pieces.
struct Lane {
    private var waiting: [(request: StorageRequest, after: Int)] = []
    /// Where in `waiting` the next piece begins.
    private var next = 0
    /// How many were ever taken.
    private(set) var taken = 0

    var isEmpty: Bool { self.waiting.isEmpty }
    var count: Int { self.waiting.count - self.next }
    /// How many were ever appended.
    var appended: Int { self.taken + self.count }

    /// Whether one may be taken when `passed` have left the other lane.
    func hasPiece(passed: Int) -> Bool { self.next < self.waiting.count && self.waiting[self.next].after <= passed }

    /// Appends a request; it is not taken before another lane has let `after` go.
    mutating func append(_ request: StorageRequest, after: Int = 0) { self.waiting.append((request, after)) }

    /// Moves a piece into `requests`: what weighs `weightMax` together, or a single one. `passed` have left the other lane. It ends
    /// before one that has no weight.
    mutating func movePiece(
        into requests: inout [StorageRequest], weightMax: Int, passed: Int = 0, weight: (StorageRequest) -> Int?
    ) {
        var sum = 0
        while self.hasPiece(passed: passed) {
            let request = self.waiting[self.next].request
            guard let own = weight(request), sum == 0 || sum + own <= weightMax else { break }
            sum += own
            requests.append(request)
            self.next += 1
            self.taken += 1
        }
        // What was taken makes room when it is all, or as much as is left.
        guard self.next > 0, self.next * 2 >= self.waiting.count else { return }
        self.waiting.removeFirst(self.next)
        self.next = 0
    }
}
