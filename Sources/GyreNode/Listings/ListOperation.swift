import GyreBase
import GyreMessages
import NIOCore

/// One owner's answer in a round of a listing.
struct ListPage {
    let node: NodeID
    let entries: [NamedRecord]
    let next: ListPosition?
}

/// The merged result of all owners' answers for one object.
struct ListFinding {
    let name: ObjectName
    /// Whether the object has a value that has not expired.
    let isLive: Bool
    /// A bit set of the pages that contain the object. Each owner contributes at most two pages.
    let pages: UInt64

    /// Whether the page with this index contains the object.
    func isNamed(by page: Int) -> Bool { self.pages & 1 << UInt64(page) != 0 }
}

/// One page of a listing that is being assembled for a client.
struct ListOperation {
    /// The maximum number of concurrent listings. Further ones are refused as overloaded.
    static let countMax = 64
    /// The number of rounds of requests to owners after which a page is returned even if it is not full.
    static let roundsMax = 64
    /// A page is returned once its names total this many bytes, even if it has fewer names than requested.
    static let bytesMax = 2 << 20
    /// An owner is excluded if it does not answer within the client's timeout divided by this number.
    static let roundTimeoutDivisor: Int64 = 4

    let target: ReplyTarget
    let request: ListRequest
    /// R for the current round. N, and with it R, may change between rounds.
    var needed = 1
    let deadline: Instant
    /// How long a round may take before silent owners are excluded.
    let roundTimeout: TimeSpan
    /// The position that the listing has reached. All keys before it have been examined.
    var position: ListPosition
    /// The names collected so far.
    var names: [ByteBuffer] = []
    var bytes = 0
    var rounds = 0
    /// The objects to examine for each name that the page lacks. It grows with each answer that is cut off, because
    /// most objects may be expired, lack the prefix or belong to other buckets.
    private(set) var objectsPerName = 1
    /// Owners that are excluded because they refused, were silent or became unreachable.
    var leftOut: [NodeID] = []
    /// The last token of the current round's range.
    var last = Token(rawValue: 0)
    var roundEnds: Instant
    /// The owners that have not answered in the current round.
    var waiting: [NodeID] = []
    /// The answers received in the current round.
    var pages: [ListPage] = []
    /// Whether this round has already requeried the owners that omitted a key which another owner listed.
    var hasAskedAgain = false
    /// Whether the decision to request key counts has been made. A page requests them at most once.
    var hasPlannedKeyCounts = false
    /// The partitions known to be empty, once key counts have been requested.
    var emptyPartitions: EmptyPartitions?

    /// Whether the listing has made progress, so that the client can continue from `position`.
    var hasComeForward: Bool { self.position > self.request.from }

    /// The earliest position at which an owner's answer ends. Nil if all answers cover the whole range.
    var bound: ListPosition? { self.pages.compactMap(\.next).min() }

    /// Whether the client's page is full.
    var isFull: Bool { self.names.count >= Int(self.request.limit) || self.bytes >= Self.bytesMax }

    /// How many objects an owner should examine in the next round. The first leaf may have none after `position`.
    var objectsToExamine: Int {
        min((Int(self.request.limit) - self.names.count + 1) * self.objectsPerName, ListQuestion.entriesMax)
    }

    /// Returns follow-up requests for the owners that omitted a key which another owner listed, because they may have
    /// omitted it as deleted.
    mutating func questionsAgain(_ findings: [ListFinding]) -> [(node: NodeID, ListQuestion)] {
        var questions: [(node: NodeID, ListQuestion)] = []
        for (index, page) in self.pages.enumerated() {
            var groups: [ListPosition] = []
            for finding in findings where finding.isLive && !finding.isNamed(by: index) {
                let group = ListPosition(of: finding.name.token)
                guard groups.last != group else { continue }
                guard groups.count < ListQuestion.entriesMax else {
                    // The request is full, so the remaining keys are left to the next round.
                    self.pages.append(ListPage(node: page.node, entries: [], next: group))
                    break
                }
                groups.append(group)
            }
            guard let first = groups.first, let last = groups.last else { continue }
            questions.append(
                (
                    page.node,
                    ListQuestion(
                        from: first, last: last.last, bucket: self.request.bucket, prefix: self.request.prefix,
                        scope: .groups(groups))
                ))
        }
        return questions
    }

    /// Adds live objects to the client's page until it is full, and advances `position` past them. Returns true at the
    /// end of the ring.
    mutating func take(_ findings: [ListFinding]) -> Bool {
        var group = self.position
        for finding in findings {
            let here = ListPosition(of: finding.name.token)
            if self.isFull, here > group {
                self.position = here
                return false
            }
            group = here
            if finding.isLive { self.show(finding.name) }
        }
        let bound = self.bound
        self.pages = []
        if let bound {
            self.position = bound
            self.objectsPerName = min(4 * self.objectsPerName, ListQuestion.entriesMax)
            return false
        }
        guard self.last.rawValue < .max else { return true }
        self.position = ListPosition(of: Token(rawValue: self.last.rawValue + 1))
        return false
    }

    /// Adds a live object to the page. In a listing of buckets, the names are kept sorted and unique.
    mutating func show(_ name: ObjectName) {
        guard self.request.bucket == nil, !self.target.isSurvey else {
            let shown = self.target.isSurvey ? name.fieldBytes : name.key
            self.names.append(shown)
            self.bytes += shown.readableBytes + 8
            return
        }
        var low = 0
        var high = self.names.count
        let bucket = name.bucket.readableBytesView
        while low < high {
            let middle = (low + high) / 2
            let isBefore = self.names[middle].readableBytesView.lexicographicallyPrecedes(bucket)
            if isBefore { low = middle + 1 } else { high = middle }
        }
        guard low == self.names.count || self.names[low] != name.bucket else { return }
        self.names.insert(name.bucket, at: low)
        self.bytes += name.bucket.readableBytes + 8
    }
}
