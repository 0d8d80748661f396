import GyreBase
import GyreMessages
import NIOCore

/// What one owner has answered.
struct ListPage {
    let node: NodeID
    let entries: [NamedRecord]
    let next: ListPosition?
}

/// What several owners say together about one object.
struct ListFinding {
    let name: ObjectName
    /// Whether it has a value that has not expired.
    let isLive: Bool
    /// The pages that name it, one bit each; there are two of each owner at most.
    let pages: UInt64

    /// Whether a page names it.
    func isNamed(by page: Int) -> Bool { self.pages & 1 << UInt64(page) != 0 }
}

/// A part of a listing that is being put together for a client.
struct ListOperation {
    /// Listings at once; more are refused as overloaded.
    static let countMax = 64
    /// Questions to owners, one after another, after which a page is answered although it is not full.
    static let roundsMax = 64
    /// Bytes of names after which a page is answered although it is not full.
    static let bytesMax = 2 << 20
    /// The share of the client's time after which an owner that is silent is left out.
    static let roundTimeoutDivisor: Int64 = 4

    let target: ReplyTarget
    let request: ListRequest
    /// R of the round under way: N may change between two rounds.
    var needed = 1
    let deadline: Instant
    /// How long one round may take before those who are silent are left out.
    let roundTimeout: TimeSpan
    /// All groups before this one were looked at.
    var position: ListPosition
    /// What is to be shown, so far.
    var names: [ByteBuffer] = []
    var bytes = 0
    var rounds = 0
    /// Owners that refused, were silent, or went away.
    var leftOut: [NodeID] = []
    /// Where the run of tokens ends that the round under way is about.
    var last = Token(rawValue: 0)
    var roundEnds: Instant
    /// Who has not answered the round under way.
    var waiting: [NodeID] = []
    /// What the others answered.
    var pages: [ListPage] = []
    /// Whether those were asked again who did not name what others show.
    var hasAskedAgain = false
    /// Whether it was decided whether to request key counts. A page requests them at most once.
    var hasPlannedKeyCounts = false
    /// What the key counts say, once they have been requested.
    var emptyPartitions: EmptyPartitions?

    /// Whether a client can go on from here.
    var hasComeForward: Bool { self.position > self.request.from }

    /// Where the first of the pages ends; nil when all go to the end of the run.
    var bound: ListPosition? { self.pages.compactMap(\.next).min() }

    /// Whether a page for the client is full.
    var isFull: Bool { self.names.count >= Int(self.request.limit) || self.bytes >= Self.bytesMax }

    /// Whom to ask again, and what: who did not name a key that others show may have left it out as deleted.
    mutating func questionsAgain(_ findings: [ListFinding]) -> [(node: NodeID, ListQuestion)] {
        var questions: [(node: NodeID, ListQuestion)] = []
        for (index, page) in self.pages.enumerated() {
            var groups: [ListPosition] = []
            for finding in findings where finding.isLive && !finding.isNamed(by: index) {
                let group = ListPosition(of: finding.name.token)
                guard groups.last != group else { continue }
                guard groups.count < ListQuestion.entriesMax else {
                    // The rest is left to the next round.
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

    /// Shows what lives, as far as the client's page has room, and goes on behind it; true when the ring is through.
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
            return false
        }
        guard self.last.rawValue < .max else { return true }
        self.position = ListPosition(of: Token(rawValue: self.last.rawValue + 1))
        return false
    }

    /// Notes a live object; names of buckets once each, sorted.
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
