import GyreBase
import GyreCausality
import GyreMembership
import GyreMessages
import GyreRing
import GyreStorage
import NIOCore

/// A feed reader's request that waits for the members' answers.
final class FeedOperation {
    let tag: UInt64
    let target: ReplyTarget
    let deadline: Instant
    var waiting: [NodeID] = []
    var names: [ObjectName] = []
    var page: FeedPage

    init(_ tag: UInt64, _ target: ReplyTarget, _ page: FeedPage, until deadline: Instant) {
        self.tag = tag
        self.target = target
        self.page = page
        self.deadline = deadline
    }
}

/// The change feed, which returns a page of keys from each member's log. Nodes store no state for a reader. Its cursor
/// has a position in each log.
extension Node {
    private static let feedsMax = 256

    /// The removed members whose logs readers give up. An owner counts only once it is out of the ring. Until the other
    /// owners have been compared, a failed write of it can still spread, and a new listing could miss that write.
    private var membersGoneForReaders: Set<NodeID> {
        let banned = Set(self.ringChange.banned)
        return banned.isEmpty ? banned : banned.subtracting(self.baseOwners.lazy.map(\.node))
    }

    mutating func beginFeed(_ request: FeedRequest, _ target: ReplyTarget, until deadline: Instant) {
        guard self.feeds.count < Self.feedsMax else { return self.answer(target, .failed(.overloaded)) }
        let places = request.cursor?.places ?? []
        let members = self.membership.members.filter { $0.state != .removed }.map(\.node)
        let banned = self.membersGoneForReaders
        let gone = UInt64(banned.count)
        let known = Set(members)
        let finished = (request.cursor?.gone ?? gone) &+ UInt64(places.count { $0.isFinal && banned.contains($0.node) })
        // There is a gap if a member was removed before its log was fully read, or if the cursor is from another
        // cluster.
        let hasGap = finished < gone || request.cursor != nil && !places.contains { known.contains($0.node) }
        let cursor = FeedCursor(
            places: hasGap ? [] : places.filter { !banned.contains($0.node) }, gone: hasGap ? gone : finished)
        let feed = FeedOperation(
            self.regions.nextTag(), target, FeedPage(names: [], cursor: cursor, hasGap: hasGap, silent: []),
            until: min(deadline, self.now.instant.advanced(by: .seconds(1))))
        feed.waiting = members
        self.feeds.append(feed)
        for node in members where self.isReachable(node) {
            var own = request
            own.cursor =
                hasGap || request.cursor == nil ? nil : FeedCursor(places: places.filter { $0.node == node }, gone: 0)
            self.tell(node, .readLog(tag: feed.tag, own))
        }
    }

    mutating func readLog(_ question: FeedQuestion) {
        self.watch(for: self.options.regions.watchSpan)
        let log = self.changeLog
        guard log.isOn else { return self.changeLog.delay(question) }
        guard let cursor = question.request.cursor, let position = log.resumePosition(of: cursor.places) else {
            return self.askLog(.read(from: .max, bytes: 0), .feed(question, from: nil))
        }
        var question = question
        question.isFinal = log.finalAt != nil
        self.askLog(.read(from: position, bytes: 16 << 10), .feed(question, from: position))
    }

    mutating func answer(_ question: FeedQuestion, _ page: LogPage, from start: UInt64?) {
        let run = self.changeLog.issue(page.extent.end, inEpoch: page.extent.epoch)
        var place = FeedPlace(node: self.me, epoch: run, position: page.extent.end, isFinal: false)
        guard start != nil, let next = page.next else {
            return self.tell(
                question.asker, .logRead(tag: question.tag, place, names: question.request.cursor == nil ? [] : nil))
        }
        // Stop at a fallback's write whose hint is undelivered, because no owner has that write yet.
        let entries = page.entries.prefix { entry in
            !entry.names.contains {
                if case .fallback(let owner) = $0.origin { self.handoff.hasHints(for: owner) } else { false }
            }
        }
        place.position = page.entries.dropFirst(entries.count).first?.position ?? next
        place.isFinal = question.isFinal && place.position == page.extent.end
        let names = entries.flatMap(\.names).map(\.name).filter { name in
            (question.request.bucket.map { $0.bytes == name.bucket } ?? (name.bucket != SegmentID.bucket))
                && name.key.readableBytesView.starts(with: question.request.prefix.readableBytesView)
        }
        self.tell(question.asker, .logRead(tag: question.tag, place, names: names))
    }

    mutating func onLogRead(_ tag: UInt64, _ place: FeedPlace, _ names: [ObjectName]?) {
        guard let feed = self.feeds.first(where: { $0.tag == tag }), feed.waiting.contains(place.node) else {
            return
        }
        feed.waiting.removeAll { $0 == place.node }
        // If the page is full, leave this member's position unchanged, so that the next page has its entries.
        if feed.names.count < 16_384 {
            feed.page.cursor.places.removeAll { $0.node == place.node }
            feed.page.cursor.places.append(place)
            if let names { feed.names += names } else { feed.page.hasGap = true }
        }
        self.continueFeeds()
    }

    mutating func continueFeeds() {
        for feed in self.feeds
        where self.now.instant >= feed.deadline || !feed.waiting.contains(where: { self.isReachable($0) }) {
            self.feeds.removeAll { $0 === feed }
            var seen: Set<ObjectName> = []
            for name in feed.names where seen.insert(name).inserted {
                let reachable = self.ring.owners(of: self.ring.partition(of: name.token)).count { self.isReachable($0) }
                feed.page.names.append(
                    FeedName(name: name, reads: UInt64(max(reachable, self.neededToList(name.bucket)))))
            }
            // The sort is stable, so a silent member's first `FeedPlace` is still the position at which the reader
            // resumes.
            feed.page.cursor.places.sort { $0.node < $1.node }
            // The cursor may count more removed members than this cluster has. Lower that count, or the next removal
            // would not be detected as a gap.
            if feed.page.hasGap {
                feed.page.cursor.gone = min(feed.page.cursor.gone, UInt64(self.membersGoneForReaders.count))
            }
            feed.page.silent = feed.waiting.compactMap { self.membership.record(of: $0)?.name }
            self.answer(
                feed.target, feed.page.cursor.places.isEmpty ? .failed(.timeout) : .inquired(feed.page.fieldBytes))
        }
    }
}
