import GyreBase
import GyreCausality
import GyreClient
import GyreExecutor
import GyreMessages
import GyreReports
import GyreServer
import HTTPTypes
import NIOCore

/// The endpoints of the status page's key browser. They return the user's permissions, and buckets, keys and values in
/// pages of bounded size. Sendable.
struct BrowserRoutes: Sendable {
    /// The default number of keys on a page.
    private static let pageKeys = 100
    private static let pageKeysMax = 1_000
    /// The timeout for reading a key. It is long because an interactive user waits longer than a program, and may open
    /// a key of the maximum size.
    private static let timeout = TimeSpan.seconds(10)

    let buckets: BucketRoutes
    let panels: PanelRoutes
    let users: AccessSnapshot

    /// `/v1/me`: the user's permissions. The page uses them to avoid requests that would be denied and logged as
    /// denials.
    func me(_ requester: Requester) -> Answer {
        let needs =
            Panel.allCases.map { ($0.rawValue, HTTPUse(.panel($0), .get, listsKeys: false).need) }
            + [("repair", HTTPUse(.fixed(.repair), .post, listsKeys: false).need)]
        return Answer(
            confidential: .object([
                ("user", requester.user.map { .text($0.description) } ?? .null),
                ("grants", .list(self.users.grants(of: requester).map { .text($0.description) })),
                ("may", .list(needs.filter { self.users.allows($0.1, to: requester) }.map { .text($0.0) })),
            ]))
    }

    /// `/v1/buckets`: the non-empty buckets that the user may list, and the buckets named in the user's grants. This
    /// reads no keys.
    func names(_ requester: Requester) async -> Answer {
        func mayList(_ name: BucketName) -> Bool { self.users.allows(.bucket(.list, name.bytes), to: requester) }
        let usage = try? await self.panels.usage.value()
        var counts: [BucketName: Int] = [:]
        for bucket in usage?.buckets ?? [] where bucket.keys > 0 {
            if let name = try? BucketName(ByteBuffer(bytes: bucket.name)), mayList(name) { counts[name] = bucket.keys }
        }
        let grants = self.users.grants(of: requester)
        let named = grants.compactMap { if case .bucket(let name) = $0.scope { name } else { nil as BucketName? } }
        let hasNoOthers = self.users.mode(for: requester) == .on && requester.user != nil && named.count == grants.count
        let rows = Set(named).union(counts.keys).sorted().map { name in
            JSONText.object([
                JSONText.field("bucket", name.bytes), ("keys", counts[name].map { .integer(Int64($0)) } ?? .null),
                ("may_list", .bool(mayList(name))),
            ])
        }
        let isComplete = hasNoOthers || usage.map { $0.isExact && $0.others == nil } == true
        return Answer(confidential: .object([("buckets", .list(rows)), ("complete", .bool(isComplete))]))
    }

    /// `/v1/keys?bucket=B`: one page of a listing.
    func keys(of bucket: BucketName, _ query: Query, _ visible: BucketRoutes.Filter) async throws(Refusal) -> Answer {
        let limit = try query.integer("limit", in: 1...Self.pageKeysMax) ?? Self.pageKeys
        if OrderedBucket.isName(bucket.bytes) { return try await self.sortedKeys(of: bucket, query, limit, visible) }
        let cursor = try query.integer("cursor", in: 0...Int(ListPosition.count - 1))
        let request = ListRequest(
            bucket: bucket.bytes, prefix: try BucketRoutes.prefix(query),
            from: cursor.flatMap { ListPosition(rawValue: UInt64($0)) } ?? .start,
            limit: UInt32(limit))
        let page = try await self.buckets.page(request)
        return Answer(
            confidential: .object([
                ("keys", .list(visible(page.names, bucket.bytes).map { .object([JSONText.field("key", $0)]) })),
                ("cursor", page.next.map { .text(String($0.rawValue)) } ?? .null),
                ("searched", .number(page.next.map { Double($0.rawValue) / Double(ListPosition.count) } ?? 1)),
            ]))
    }

    /// A page of the keys of an ordered bucket, in their order. It is unknown how much of the bucket remains.
    private func sortedKeys(
        of bucket: BucketName, _ query: Query, _ limit: Int, _ visible: BucketRoutes.Filter
    ) async throws(Refusal) -> Answer {
        let cursor = try query.text("cursor")
        var request = try ObjectRoutes.queryRequest(
            bucket, query, cursor: cursor == "0" ? nil : cursor, isReversed: false)
        request.limit = limit
        request.keysOnly = true
        let page = try await self.buckets.objects.page(request, Self.timeout)
        return Answer(
            confidential: .object([
                (
                    "keys",
                    .list(visible(page.rows.map(\.key), bucket.bytes).map { .object([JSONText.field("key", $0)]) })
                ),
                ("cursor", request.cursor(after: page).map(JSONText.text) ?? .null),
                ("searched", page.last == nil ? .number(1) : .null),
            ]))
    }

    /// `/v1/key?bucket=B&key=K`. A key that does not exist is shown with an empty list of siblings.
    func key(_ name: ObjectName, _ query: Query) async throws(Refusal) -> Answer {
        let from = try query.integer("from", in: 0...Int(Int32.max)) ?? 0
        let get = GetRequest(name: name, reads: try query.size("r"))
        let page = try await self.page(get, positions: from..<from + KeyDocument.membersMax)
        let document = KeyDocument(
            name: name, siblings: page.siblings, from: from, now: page.now, collection: page.collection,
            longListElements: page.elements, string: page.string)
        return Answer(confidential: try document.json)
    }

    private func page(_ get: GetRequest, positions: Range<Int>) async throws(Refusal) -> ValuePage {
        let local = self.buckets.objects.local
        let read = local.readPage(get, positions: positions, timeout: Self.timeout, trace: RequestTrace.current)
        switch try? await read.get() {
        case .success(let page): return page
        case .failure(let failure): throw Refusal(GyreError(failure, isRead: true))
        case nil: throw ObjectRoutes.unexpectedResponse
        }
    }
}
