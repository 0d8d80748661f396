public import GyreBase
public import GyreCausality
import GyreMessages
public import NIOCore

/// The progress of clears and backups on this node. Each is a series of independent client requests, between which the
/// node needs no state. The progress is only shown to operators, and no decision depends on it.
public struct ClientJobs: Sendable {
    /// The pages of one clear that this node has processed.
    public struct Clear: Sendable {
        /// The date, bucket and prefix together identify the clear.
        public let date: HybridTime
        public let bucket: ByteBuffer
        public let prefix: ByteBuffer
        /// When the first page began. `last` is when a page most recently began or ended.
        public let began: Instant
        public fileprivate(set) var last: Instant
        public fileprivate(set) var deleted: UInt64 = 0
        /// How much of the token range the clear has covered so far, in `ListPosition`s.
        public fileprivate(set) var positions: UInt64 = 0

        func has(_ request: ClearRequest) -> Bool {
            self.date == request.moment.date && self.bucket == request.bucket && self.prefix == request.prefix
        }
    }

    /// A job that has made no request for this long is considered finished or abandoned.
    public static let pauseMost = TimeSpan.seconds(3)
    /// The maximum number of clears that are remembered. The least recently active one is evicted.
    private static let clearsMax = 128

    /// The clears, with the most recently active one last.
    public private(set) var clears: [Clear] = []
    /// The times of the first and the latest read in the current run of backup reads.
    public private(set) var backupReads: (began: Instant, last: Instant)?

    /// Records that a page has begun, or has ended with the result `page`.
    mutating func note(_ request: ClearRequest, _ page: ClearedKeys? = nil, at now: Instant) {
        // Copy the names, because they are slices that would retain the whole buffer in which they arrived.
        var clear =
            self.clears.lastIndex { $0.has(request) }.map { self.clears.remove(at: $0) }
            ?? Clear(
                date: request.moment.date, bucket: ByteBuffer(bytes: request.bucket.readableBytesView),
                prefix: ByteBuffer(bytes: request.prefix.readableBytesView), began: now, last: now)
        clear.last = now
        if let page {
            let end = (page.next ?? request.end)?.rawValue ?? ListPosition.count
            clear.deleted &+= page.deleted
            clear.positions = min(ListPosition.count, clear.positions + end - min(end, request.from.rawValue))
        }
        if self.clears.count == Self.clearsMax { self.clears.removeFirst() }
        self.clears.append(clear)
    }

    /// Records a read by a backup.
    mutating func noteBackup(at now: Instant) {
        let began = self.backupReads.flatMap { now.since($0.last) < Self.pauseMost ? $0.began : nil }
        self.backupReads = (began ?? now, now)
    }
}
