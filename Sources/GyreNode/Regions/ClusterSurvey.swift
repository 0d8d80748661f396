public import GyreBase
import GyreCausality
import GyreMembership
import GyreMessages
import NIOCore

/// Reads the local cluster for the conflict check before a first link to another region.
///
/// It first reads the `RestoreNote`s, which name the sources of restored backups, and determines whether the cluster is
/// empty or has a large collection. It then lists pages of keys on request.
final class ClusterSurvey {
    /// One page of the listing of all buckets.
    struct KeyPage {
        let names: [ObjectName]
        let next: ListPosition?
    }

    /// A request that the survey needs its node to perform.
    enum Work {
        case list(ListRequest)
        case read(ObjectName)
    }

    /// The maximum number of clusters that the restore notes may name.
    private static let sourcesMax = 1_024
    private static let readsMax = 32
    private static let pageNames: UInt32 = 4_096
    private static let firstKeyPageNames: UInt32 = 64

    /// Why the cluster could not be read completely.
    private(set) var failure: String?
    private(set) var restoredFrom: Set<NodeID> = []
    /// The `LinkInventory` that was sent to the node that requested the link.
    var sentInventory: LinkInventory?
    /// The homes to store if the link is made.
    var homes: LinkHomes?
    /// A collection that the link would make read-only.
    private(set) var largeCollection: ObjectName?
    /// Whether the cluster was found to have no keys.
    private(set) var isEmpty = false
    /// The cursor of the listing that checks whether the cluster has any key; nil once that listing has ended.
    private var firstKeySearch: ListPosition? = .start
    private var awaitsLargeCollection = true
    private var nextNotes: ListPosition? = .start
    private var unreadNotes: [ObjectName] = []
    private var requestsInFlight = 0
    private var isListingKeys = false
    private var keys: KeyPage?

    init(failure: String?) { self.failure = failure }

    /// Whether the survey can list keys: all earlier steps are complete, and no large collection was found.
    var isReady: Bool {
        guard !self.awaitsLargeCollection, self.largeCollection == nil else { return false }
        return self.firstKeySearch == nil
    }

    /// Takes the result of the search for large collections.
    func noteLargeCollection(_ name: ObjectName?) {
        self.largeCollection = name
        self.awaitsLargeCollection = false
    }

    /// The next request for restore notes or for the first key, if one may begin now.
    func nextWork() -> Work? {
        guard self.failure == nil, self.requestsInFlight < Self.readsMax else { return nil }
        if let name = self.unreadNotes.popLast() {
            self.requestsInFlight += 1
            return .read(name)
        }
        guard self.requestsInFlight == 0, let searchPosition = self.firstKeySearch else { return nil }
        self.requestsInFlight += 1
        guard let position = self.nextNotes else {
            return .list(ListRequest(bucket: nil, from: searchPosition, limit: Self.firstKeyPageNames))
        }
        return .list(
            ListRequest(
                bucket: ByteBuffer(string: RestoreNoteKeys.bucket), prefix: ByteBuffer(string: RestoreNoteKeys.prefix),
                from: position, limit: Self.pageNames))
    }

    /// The request for a page of keys; nil if the survey is not ready or the previous page has not been taken.
    func beginKeys(from position: ListPosition) -> Work? {
        guard self.isReady, !self.isListingKeys else { return nil }
        self.isListingKeys = true
        self.requestsInFlight += 1
        return .list(ListRequest(bucket: nil, from: position, limit: Self.pageNames))
    }

    /// The page of keys, once it has arrived.
    func takeKeys() -> KeyPage? {
        guard let page = self.keys.take() else { return nil }
        self.isListingKeys = false
        return page
    }

    /// Handles the response to a `Work` request.
    func onResponse(_ response: ClientResponse) {
        precondition(self.requestsInFlight > 0, "a survey got an answer without a request")
        self.requestsInFlight -= 1
        switch response {
        case .listed(let page): self.onListed(page)
        case .found(let record): self.onNotes(record)
        case .notFound: break
        case .failed(let failure): self.failure = "not all replicas could be read (\(failure.explanation))"
        default: self.failure = "a node sent an unexpected response"
        }
    }

    private func onListed(_ page: ListedNames) {
        guard let names = try? page.names.map(ObjectName.init(fieldBytes:)) else {
            preconditionFailure("the listing of a survey has an invalid name")
        }
        guard self.nextNotes == nil else {
            self.unreadNotes = names.filter(RestoreNote.isPage)
            self.nextNotes = page.next
            return
        }
        // Omit keys that cannot conflict. Restore notes are designed to have siblings, and a script's key is the hash
        // of its text.
        let keys = names.filter { !RestoreNote.isPage($0) && $0.bucket != ScriptKeys.bucket }
        if self.isListingKeys {
            self.keys = KeyPage(names: keys, next: page.next)
        } else {
            self.firstKeySearch = keys.isEmpty ? page.next : nil
            self.isEmpty = keys.isEmpty && page.next == nil
        }
    }

    private func onNotes(_ record: ByteBuffer) {
        do {
            for version in try Siblings(encoded: record).versions where !version.isEnded {
                self.restoredFrom.formUnion(try RestoreNote.list(decoding: version.value).lazy.map(\.source))
            }
        } catch {
            self.failure =
                "a key under \(RestoreNoteKeys.prefix) in bucket \(RestoreNoteKeys.bucket) is not a restore note"
        }
        if self.restoredFrom.count > Self.sourcesMax {
            self.failure = "the restore notes refer to more than \(Self.sourcesMax) clusters"
        }
    }
}

extension Node {
    /// Begins a survey of this cluster. It fails if a node is down, because that node may have the only copy of a key,
    /// a user or a bucket property.
    mutating func beginSurvey(over connection: RemoteConnection) {
        let missing = self.membership.members.first { $0.state != .removed && !self.isReachable($0.node) }
        connection.survey = ClusterSurvey(failure: missing.map { "node \($0.name) is down" })
        self.effects.append(.link(.findLargeCollection(connection.number)))
    }

    /// Answers `LinkEffect.findLargeCollection` with one of the cluster's large collections, or with nil if it has
    /// none.
    public mutating func noteLargeCollection(_ name: ObjectName?, forLink connection: UInt64) {
        self.regions.connections[connection]?.survey?.noteLargeCollection(name)
    }

    /// Starts a request of the survey that belongs to `connection`.
    mutating func perform(_ work: ClusterSurvey.Work, for connection: RemoteConnection) {
        let target = ReplyTarget.survey(connection: connection.number)
        switch work {
        case .list(let request): self.startList(request, target, timeout: .seconds(30))
        case .read(let name):
            self.onRequest(.get(GetRequest(name: name, reads: .all)), target, timeout: .seconds(30))
        }
    }

    /// This cluster's current inventory, including the restore notes that `survey` has read.
    mutating func inventory(_ survey: ClusterSurvey) -> LinkInventory {
        var inventory = LinkInventory()
        let removed = self.regions.staged.records.flatMap(\.banned) + self.ringChange.banned
        inventory.nodes = Set(self.membership.members.map(\.node) + self.remoteNodes + removed).sorted()
        inventory.restoredFrom = survey.restoredFrom.sorted()
        for case .user(let user) in self.access.spread.staged.records {
            if user.rights.isRemoved {
                inventory.removedUsers.append(user.name)
            } else {
                inventory.users.append(user.name)
            }
        }
        inventory.buckets = self.buckets.staged.records.map(\.withoutPropertyVersions)
        if self.hasAdoptedCurrent { inventory.strictness = self.linkStrictness(survey) }
        return inventory
    }
}
