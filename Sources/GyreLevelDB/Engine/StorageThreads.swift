import Dispatch
import Glibc
import GyreBase
public import GyreStorage
import NIOCore
import Synchronization

/// Serves a store on dedicated threads: one for group commits, one that prepares large writes, one for reads, and one
/// that reclaims disk space. The writer and the reader each pass long requests to a further thread, and reads of
/// views and of indexes have two others.
///
/// `submit` is cheap. An event loop should call it once per tick, with all requests of that tick. Replies are delivered
/// in batches on the storage threads, so the caller must hop back to its loop.
///
/// Sendable: the queues have locks, and everything else is atomic or immutable.
public final class StorageThreads: Sendable {
    /// The result of `submit`.
    public enum Admission: Equatable, Sendable {
        /// Each request will be answered, unless the store fails first.
        case queued
        /// Only the first `taken` requests were accepted, because at most `queueMax` may be unanswered. Submit the
        /// others again later.
        case full(taken: Int, queueMax: Int)
        /// No request will be answered, because the store was closed or has failed.
        case stopped

        /// How many of `count` requests need not be submitted again.
        public func taken(of count: Int) -> Int {
            switch self {
            case .queued: count
            case .full(let taken, _): taken
            case .stopped: 0
            }
        }
    }

    /// The store; its reads and scans may be called from any thread.
    public let engine: LevelDBEngine
    private let directory: DataDirectory?
    private let writes = Mailbox()
    private let reads = Mailbox()
    private let longWrites = RequestQueue()
    private let longReads = RequestQueue()
    private let viewReads = RequestQueue()
    private let indexReads = Mailbox()
    /// Signaled when the writer has committed a `LongWrite`, or has ended.
    private let longWriteEnded = DispatchSemaphore(value: 0)
    /// This mailbox stays empty. Closing it stops the `gyre-space` thread.
    private let space = Mailbox()
    /// Like `space`, for the `gyre-watch` thread.
    private let watch = Mailbox()
    private let inFlight = Atomic<Int>(0)
    private let hasFailed = Atomic<Bool>(false)
    private let threads = Mutex<[pthread_t]>([])
    private let onReplies: @Sendable ([StorageReply]) -> Void
    private let onFailure: @Sendable (StorageFailure) -> Void
    private let onAlarm: @Sendable (StoreAlarm) -> Void

    /// Replies to reads are delivered after this many reads or bytes, so that the first need not wait for the last.
    private static let readsPerCallMax = 16
    private static let readBytesPerCall = 256 << 10
    /// The nice value of the threads for long requests. It is moderate, because a client may be waiting for them too.
    private static let longNice: Int32 = 5
    private let isClosing = Atomic<Bool>(false)
    private let mayRead: @Sendable (Int) -> Bool

    /// Starts the threads.
    ///
    /// `onFailure` is called at most once, when a write, a sync or a read fails. Nothing is answered after that, and
    /// the process must exit. The callbacks run on storage threads and must not block.
    ///
    /// If the store is in a `directory`, that is watched too.
    ///
    /// `mayRead` provides backpressure. It receives the bytes of the records that were just delivered. While it returns
    /// false, reads pause and it is polled with zero.
    public init(
        _ engine: LevelDBEngine, in directory: DataDirectory? = nil,
        mayRead: @escaping @Sendable (Int) -> Bool = { _ in true },
        onAlarm: @escaping @Sendable (StoreAlarm) -> Void = { _ in },
        onReplies: @escaping @Sendable ([StorageReply]) -> Void,
        onFailure: @escaping @Sendable (StorageFailure) -> Void
    ) throws(StorageFailure) {
        self.engine = engine
        self.directory = directory
        self.mayRead = mayRead
        self.onReplies = onReplies
        self.onFailure = onFailure
        self.onAlarm = onAlarm
        let bodies: [(String, @Sendable () -> Void)] = [
            ("gyre-writer", self.serveWrites), ("gyre-large", self.prepareWrites), ("gyre-reader", self.serveReads),
            ("gyre-long-write", self.prepareLongWrites), ("gyre-long-read", { self.serve(self.longReads) }),
            ("gyre-views", { self.serve(self.viewReads) }), ("gyre-index", self.serveScans),
            ("gyre-watch", self.watchFiles), ("gyre-space", self.keepSpace),
        ]
        for (name, body) in bodies {
            let thread = try NamedThread.start(name, body)
            self.threads.withLock { $0.append(thread) }
        }
    }

    /// Queues as many of `requests` as fit, from the start of the array. If it were all or nothing, a caller could
    /// accumulate more requests than would ever fit. Writes to one object are served in the order of submission.
    public func submit(_ requests: [StorageRequest]) -> Admission {
        guard !requests.isEmpty else { return .queued }
        if self.hasFailed.load(ordering: .relaxed) { return .stopped }
        let queueMax = self.engine.options.queueMax
        let (_, total) = self.inFlight.wrappingAdd(requests.count, ordering: .relaxed)
        guard total <= queueMax else {
            let taken = max(0, requests.count - (total - queueMax))
            self.inFlight.wrappingSubtract(requests.count - taken, ordering: .relaxed)
            guard taken > 0 else { return .full(taken: 0, queueMax: queueMax) }
            return self.enqueue(Array(requests[..<taken])) ? .full(taken: taken, queueMax: queueMax) : .stopped
        }
        return self.enqueue(requests) ? .queued : .stopped
    }

    /// Returns false if the store is closed.
    private func enqueue(_ requests: [StorageRequest]) -> Bool {
        let reads = requests.readCount
        // `close` cannot run between the two appends, because the submitter calls it only after its last submission.
        if reads < requests.count, !self.writes.append(requests, reads: false) { return false }
        guard reads > 0 else { return true }
        guard requests.contains(where: \.isIndexScan) else { return self.reads.append(requests, reads: true) }
        // Queries have their own thread, so that they delay no client's read.
        guard self.indexReads.append(requests.filter(\.isIndexScan), reads: true) else { return false }
        let others = requests.filter { $0.isRead && !$0.isIndexScan }
        return others.isEmpty || self.reads.append(others, reads: true)
    }

    /// Serves the queued requests, syncs, and joins the threads. It is idempotent and must not be called from a storage
    /// thread. The database closes when the last reference to `engine` is released.
    public func close() {
        self.isClosing.store(true, ordering: .relaxed)
        self.engine.stopWaiting()
        self.engine.views.closeAll()
        self.writes.close()
        self.reads.close()
        self.space.close()
        self.watch.close()
        let threads = self.threads.withLock { threads in
            defer { threads = [] }
            return threads
        }
        for (place, thread) in threads.enumerated() {
            // The last thread may be compacting a slice, which LevelDB cannot cancel, so stop throttling the
            // compaction.
            if place == threads.count - 1 { self.engine.database.setTablesBehind(true) }
            pthread_join(thread, nil)
        }
        guard !threads.isEmpty else { return }
        var watch = StoreWatch(self.engine, in: self.directory)
        watch.finish(isIntact: !self.hasFailed.load(ordering: .relaxed))
    }

    // MARK: - On the writer's thread

    private func serveWrites() {
        let interval =
            self.engine.options.durability == .interval
            ? Int64(self.engine.options.syncIntervalMilliseconds) * 1_000_000 : nil
        var requests: [StorageRequest] = []
        var syncDeadline: Int64?
        var isPreparing = false
        defer {
            self.longWrites.close()
            self.longWriteEnded.signal()
        }
        do throws(StorageFailure) {
            var writer = try CommitWriter(self.engine, postponesLongWrites: true)
            let isPaced = self.engine.options.durability == .always
            var pace = CommitPace()
            while true {
                let wake = self.writes.take(
                    into: &requests, notBefore: isPaced ? pace.earliest : 0, unless: pace.enough,
                    until: syncDeadline, postponed: writer.postponed
                ) { writer.prepared = $0 }
                if self.hasFailed.load(ordering: .relaxed) { return }
                try self.commit(&requests, &writer, &pace)
                if isPreparing, try self.commitLongWrite(&writer, &pace) {
                    isPreparing = false
                    self.longWriteEnded.signal()
                }
                if !isPreparing, let request = writer.postponed.requests.first {
                    isPreparing = true
                    self.longWrites.append(request)
                }
                if let interval {
                    if wake != .requests || syncDeadline.map({ $0 <= Mailbox.clock }) ?? false {
                        try writer.sync()
                        syncDeadline = nil
                    }
                    if writer.needsSync, syncDeadline == nil { syncDeadline = Mailbox.clock + interval }
                }
                if wake == .closed { return try writer.end() }
            }
        } catch { self.fail(error) }
    }

    /// Commits the postponed requests if the first of them has been prepared, and returns whether it has.
    private func commitLongWrite(_ writer: inout CommitWriter, _ pace: inout CommitPace) throws(StorageFailure) -> Bool
    {
        guard let write = self.writes.takeLongWrite() else { return false }
        var requests = writer.resume(with: write)
        try self.commit(&requests, &writer, &pace)
        return true
    }

    private func commit(
        _ requests: inout [StorageRequest], _ writer: inout CommitWriter, _ pace: inout CommitPace
    ) throws(StorageFailure) {
        var start = 0
        while start < requests.count {
            var replies: [StorageReply] = []
            replies.reserveCapacity(min(requests.count - start, self.engine.options.commitMax))
            let began = Mailbox.clock
            start = try writer.commit(requests, from: start, into: &replies)
            // All of these requests were postponed.
            if replies.isEmpty { continue }
            let ended = Mailbox.clock
            if !writer.needsSync { pace.note(began: began, ended: ended, writes: replies.count) }
            self.engine.counters.noteCommit(nanoseconds: ended - began, writes: replies.count)
            self.answer(replies)
            let delay = writer.takeDelay() - (ended - began)
            if delay > 0, !self.isClosing.load(ordering: .relaxed) { usleep(UInt32(delay / 1_000)) }
            let mayWait = self.engine.options.waitsForMerges || self.engine.database.isCompactingRange
            if mayWait, writer.takeMergeCheck() { self.awaitMerges() }
        }
        requests.removeAll(keepingCapacity: true)
    }

    /// The longest time that the writer waits for a compaction, so that a slow compaction does not block deletes.
    private static let mergeWaitMax: Int64 = 1_000_000_000

    /// The number of level 1 tables that can be compacted with level 0 within `DiskRoom.compactionBytes`.
    private static let levelOneTablesMax = 12

    /// Whether more writes would make the next compaction of level 0 too large.
    ///
    /// A range compaction stays on level 0 as long as each new table has higher keys than the last, which transaction
    /// records cause. Each pass adds to level 1, which is not compacted meanwhile. Only pausing the writer stops that
    /// growth.
    private var areMergesBehind: Bool {
        let database = self.engine.database
        if self.engine.options.waitsForMerges, database.levelZeroTables > TablePace.levelZeroCalm { return true }
        return database.levelOneBytes > Self.levelOneTablesMax * self.engine.options.tableBytes
    }

    private func awaitMerges() {
        let end = Mailbox.clock + Self.mergeWaitMax
        while self.areMergesBehind, Mailbox.clock < end, !self.isClosing.load(ordering: .relaxed) {
            self.engine.database.setTablesBehind(true)
            usleep(2_000)
        }
    }

    // MARK: - On the thread for large writes

    /// After each batch of large writes, the thread pauses for `restEach` nanoseconds per concurrent small write. The
    /// pause is at most `restFactor` times the duration of the batch, and at most `restMax`.
    private static let restFactor: Int64 = 3
    private static let restEach: Int64 = 1_000_000
    private static let restMax: Int64 = 150_000_000

    private func prepareWrites() {
        // On Linux, `nice` affects only the calling thread.
        _ = nice(10)
        var preparer = WritePreparer(self.engine)
        do throws(StorageFailure) {
            while let (requests, isShared) = self.writes.takeLarge() {
                let began = Mailbox.clock
                self.writes.handBack(requests, try preparer.prepare(requests, isSteady: isShared))
                guard let small = self.writes.awaitServed() else { return }
                preparer.end()
                let rest = min(Self.restMax, (Mailbox.clock - began) * Self.restFactor, Int64(small) * Self.restEach)
                if rest > 0 { usleep(UInt32(rest / 1_000)) }
            }
        } catch { self.fail(error) }
    }

    // MARK: - On the thread for long writes

    private func prepareLongWrites() {
        _ = nice(Self.longNice)
        var preparer = LongWritePreparer(self.engine)
        do throws(StorageFailure) {
            while let request = self.longWrites.take(), !self.hasFailed.load(ordering: .relaxed) {
                let write = try preparer.prepare(request)
                self.writes.handBack(write)
                // Freeing hundreds of megabytes takes milliseconds, so the writer must not hold the last reference.
                withExtendedLifetime((request, write)) { self.longWriteEnded.wait() }
                // After a failed commit, LevelDB's log may refer to the value file. Skip `end`, which would allow its
                // space to be freed.
                if self.hasFailed.load(ordering: .relaxed) { return }
                preparer.end()
            }
        } catch { self.fail(error) }
    }

    // MARK: - On the reader's thread

    private func serveReads() {
        var requests: [StorageRequest] = []
        var scratch = ByteBuffer()
        let lookups = Lookups()
        var ahead: ArraySlice<StorageOutcome?> = []
        let bytesMax = self.engine.options.shortBytesMax
        defer {
            self.longReads.close()
            self.viewReads.close()
            self.indexReads.close()
        }
        do throws(StorageFailure) {
            while true {
                let wake = self.reads.take(into: &requests, until: nil)
                if wake == .closed { return }
                var start = 0
                while start < requests.count {
                    if self.hasFailed.load(ordering: .relaxed) { return }
                    let end = min(start + Self.readsPerCallMax, requests.count)
                    var replies: [StorageReply] = []
                    replies.reserveCapacity(end - start)
                    var bytes = 0
                    for request in requests[start..<end] {
                        if ahead.isEmpty, requests.count - start > 1, self.engine.lookupPace.isSlow {
                            guard replies.isEmpty else { break }
                            ahead = lookups.map(requests[start...].prefix(Lookups.widthMax), self.lookUp)[...]
                        }
                        var outcome = ahead.popFirst() ?? nil
                        if outcome == nil { outcome = try self.outcome(of: request, &scratch, bytesMax: bytesMax) }
                        start += 1
                        guard let outcome else {
                            self.queue(for: request).append(request)
                            continue
                        }
                        if case .record(let record, _) = outcome { bytes += record.readableBytes }
                        replies.append(StorageReply(tag: request.tag, outcome: outcome))
                        if bytes >= Self.readBytesPerCall { break }
                    }
                    if !replies.isEmpty { self.answer(replies) }
                    self.awaitConsumer(ofBytes: bytes)
                }
                requests.removeAll(keepingCapacity: true)
            }
        } catch { self.fail(error) }
    }

    /// The queue for a request that is too long for the reader thread. Backups have their own thread, so that they delay
    /// no client's read.
    private func queue(for request: StorageRequest) -> RequestQueue {
        if case .view = request { self.viewReads } else { self.longReads }
    }

    /// Performs a read on any thread. Returns nil on failure, so that the reader thread repeats the read.
    private func lookUp(_ request: StorageRequest) -> StorageOutcome? {
        guard case .read(_, let name, let depth) = request else { return nil }
        var scratch = ByteBuffer()
        return try? self.engine.readThrough(name, depth, scratch: &scratch, isOneOfMany: true)
    }

    /// Reports to `mayRead` the size of the records just delivered, and waits until it allows more reads.
    private func awaitConsumer(ofBytes bytes: Int) {
        var bytes = bytes
        while !self.mayRead(bytes), !self.isClosing.load(ordering: .relaxed) {
            bytes = 0
            usleep(100)
        }
    }

    /// Executes a read. Returns nil if it needs more than `bytesMax` bytes of one record or of journal entries. Reads
    /// of a view's data also return nil, unless `bytesMax` is `Int.max`.
    private func outcome(
        of request: StorageRequest, _ scratch: inout ByteBuffer, bytesMax: Int
    ) throws(StorageFailure) -> StorageOutcome? {
        switch request {
        case .read(_, let name, let depth):
            return try self.engine.readThrough(name, depth, scratch: &scratch, bytesMax: bytesMax)
        case .hint(_, let hint):
            return try self.engine.outcome(of: hint, scratch: &scratch, bytesMax: bytesMax)
        case .list(_, let range):
            let limits = ListingLimits(recordBytesMax: bytesMax, runBytesMax: bytesMax)
            return try self.engine.list(range, within: limits)
        case .view(_, let number, let request):
            switch request {
            // Open a view at once, not behind another backup's reads, because writes are paused until it is open.
            case .open, .close: break
            case .list, .read, .storedPartitions, .hintedPartitions, .transactions: if bytesMax < .max { return nil }
            }
            return .viewed(try self.engine.outcome(of: request, view: number))
        case .index(_, let range, let countMax):
            return try self.engine.entries(in: range, countMax: countMax)
        case .figures:
            return .figures(self.engine.figures)
        case .changes(_, .read(let start, let bytes)): return .changes(self.engine.changes(from: start, bytes: bytes))
        case .update, .merge, .heal, .lease, .keep, .collect, .checkpoint, .transactions, .remove, .endings, .changes:
            preconditionFailure("a write among the reads: `Mailbox.append` sorts by `isRead`")
        }
    }

    // MARK: - On the threads for long reads, views and indexes

    /// Serves the reads in `queue`. Each starts again from the beginning, so it uses nothing that the reader thread
    /// found earlier.
    private func serve(_ queue: RequestQueue) {
        _ = nice(Self.longNice)
        var scratch = ByteBuffer()
        do throws(StorageFailure) {
            while let request = queue.take(), !self.hasFailed.load(ordering: .relaxed) {
                guard let outcome = try self.outcome(of: request, &scratch, bytesMax: .max) else {
                    preconditionFailure("a read without a limit has exceeded it")
                }
                var bytes = 0
                if case .record(let record, _) = outcome { bytes = record.readableBytes }
                if case .listed(let page) = outcome { bytes = page.entries.reduce(0) { $0 + $1.bytes } }
                if case .viewed(let viewed) = outcome { bytes = viewed.bytes }
                self.answer([StorageReply(tag: request.tag, outcome: outcome)])
                self.awaitConsumer(ofBytes: bytes)
            }
        } catch { self.fail(error) }
    }

    /// Serves index scans. Those that were queued together are answered together, which wakes the event loop once.
    private func serveScans() {
        var requests: [StorageRequest] = []
        do throws(StorageFailure) {
            while self.indexReads.take(into: &requests, until: nil) != .closed, !self.hasFailed.load(ordering: .relaxed)
            {
                var replies: [StorageReply] = []
                for case .index(let tag, let range, let countMax) in requests {
                    replies.append(
                        StorageReply(tag: tag, outcome: try self.engine.entries(in: range, countMax: countMax)))
                    if replies.count == Self.readsPerCallMax { self.answer(exchange(&replies, with: [])) }
                }
                if !replies.isEmpty { self.answer(replies) }
                requests.removeAll(keepingCapacity: true)
                self.awaitConsumer(ofBytes: 0)
            }
        } catch { self.fail(error) }
    }

    // MARK: - On the thread that reclaims disk space

    private func keepSpace() {
        var keeper = SpaceState(self.engine)
        var none: [StorageRequest] = []
        var wait = SpaceState.lookInterval
        var agedAt = Mailbox.clock
        while self.space.take(into: &none, until: Mailbox.clock + wait) == .deadline {
            if self.hasFailed.load(ordering: .relaxed) { return }
            if Mailbox.clock - agedAt >= SpaceState.lookInterval {
                agedAt = Mailbox.clock
                self.engine.cache.age()
                self.engine.collectionSizes.step(self.engine)
            }
            wait = keeper.step()
        }
    }

    // MARK: - On the thread that watches the files

    private func watchFiles() {
        var watch = StoreWatch(self.engine, in: self.directory)
        var none: [StorageRequest] = []
        do throws(StorageFailure) {
            repeat {
                for alarm in try watch.check() { self.onAlarm(alarm) }
            } while self.watch.take(into: &none, until: Mailbox.clock + StoreWatch.interval) == .deadline
                && !self.hasFailed.load(ordering: .relaxed)
        } catch { self.fail(error) }
    }

    // MARK: - On any thread

    private func answer(_ replies: [StorageReply]) {
        // After a failure on any storage thread, nothing may be acknowledged.
        if self.hasFailed.load(ordering: .acquiring) { return }
        self.inFlight.wrappingSubtract(replies.count, ordering: .relaxed)
        self.onReplies(replies)
    }

    private func fail(_ failure: StorageFailure) {
        if self.hasFailed.exchange(true, ordering: .acquiringAndReleasing) { return }
        self.writes.close(abandoned: true)
        self.engine.database.recordDamage()
        self.onFailure(failure)
    }
}
