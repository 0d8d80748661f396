import ArgumentParser
import GyreCausality
import GyreClient
import GyreImportExport
import GyreMessages
import GyreReports
import NIOCore

/// The buckets with keys that an export leaves out although the user has not selected any bucket.
struct OmittedBuckets {
    private static let shownMax = 20

    private(set) var names: [String] = []

    init() {}

    /// Finds the buckets other than `exported`. A user who may not list all buckets gets a warning instead.
    init(besides exported: [ByteBuffer], in cluster: RedisDatabases) async throws {
        do {
            let buckets = try await cluster.retries.run {
                try await cluster.client.allBucketsByCounts(timeout: cluster.client.options.timeout)
            }
            let others = buckets.filter(\.hasKeys).map(\.bucket.name).filter {
                !exported.contains(ByteBuffer(string: $0))
            }
            self.names = try await cluster.removingInternal(others)
        } catch let error as GyreError where error.isDenied {
            warn(of: ["other buckets, if there are any, are not exported; naming them requires the grant list:*"])
        }
    }

    var jsonField: (String, JSONText) { ("omitted_buckets", .list(self.names.map(JSONText.text))) }

    /// Names the buckets on standard error, followed by `advice`.
    func report(advice: String) {
        guard !self.names.isEmpty else { return }
        var shown = self.names.prefix(Self.shownMax).map { TerminalText.bucket(Array($0.utf8)) }
        if self.names.count > shown.count { shown.append("and \(self.names.count - shown.count) more") }
        StandardStreams.writeError(
            "gyre: the export omits the keys of \(countText(self.names.count, "bucket")) "
                + "(\(shown.joined(separator: ", "))); \(advice)")
    }
}

extension RedisDatabases {
    /// The buckets in which Gyre stores the segments of long lists and its cache of scripts.
    private static let internalBuckets = [SegmentID.bucket, ScriptKeys.bucket]

    /// Removes the buckets that contain only Gyre's own data.
    fileprivate func removingInternal(_ buckets: [String]) async throws -> [String] {
        let buckets = buckets.filter { !Self.internalBuckets.contains(ByteBuffer(string: $0)) }
        guard buckets.contains(RestoreNoteKeys.bucket) else { return buckets }
        var hasOnlyNotes = true
        try await self.list(bucket: RestoreNoteKeys.bucket) { page in
            hasOnlyNotes = try page.allSatisfy {
                RestoreNote.isPage(try objectName(RestoreNoteKeys.bucket, KeyText($0)))
            }
            return hasOnlyNotes
        }
        return hasOnlyNotes ? buckets.filter { $0 != RestoreNoteKeys.bucket } : buckets
    }

    /// Returns the names of all buckets with keys, sorted.
    func allBuckets() async throws -> [String] {
        var names = Set<ByteBuffer>()
        var cursor: String?
        repeat {
            let page = try await self.retries.run {
                try await self.client.bucketNames(cursor: cursor, timeout: Self.requestTimeout)
            }
            names.formUnion(page.names)
            cursor = page.cursor
        } while cursor != nil
        let texts = try names.map { name in
            guard let text = String(validating: name.readableBytesView, as: UTF8.self) else {
                throw InputError(
                    "cannot export the bucket \(KeyText(name).word), because its name is not UTF-8; use 'gyre backup'")
            }
            return text
        }
        return try await self.removingInternal(texts.sorted())
    }
}
