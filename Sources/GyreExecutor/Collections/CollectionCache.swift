import GyreBase
import GyreCausality
import GyreMessages
import NIOCore

/// Reads and writes keys for the executor, and caches large collections and strings in decoded form.
///
/// Every read still queries the replicas, so it never returns stale data. For a cached key, the replicas send only the
/// journal entries that were appended since the last read.
final class CollectionCache {
    typealias Reader = (Result<KeyState, Failure>) -> Void

    private struct Known {
        let journal: CachedJournal
        let usedAt: Instant

        /// The approximate memory use. Members are slices of the journal entries that were read.
        var bytes: Int {
            switch self.journal {
            case .collection(let journal):
                1_024 + journal.bytes * 2 + journal.all.count(at: 0) * journal.all.memberFootprint
            case .string(let journal): 1_024 + journal.string.count + PagedString.pageBytes
            }
        }
    }

    /// The cached journal that a read in flight will continue.
    private final class Continued {
        var journal: CachedJournal?

        init(_ journal: CachedJournal) { self.journal = journal }
    }

    /// A collection that has not been used for this long is evicted.
    private static let idleMost = TimeSpan.seconds(300)

    /// The size that can be decoded, encoded or freed in a few milliseconds. Larger collections use a background
    /// thread.
    static let quickBytes = 1 << 20
    /// A read fails if the journal of a large collection cannot be continued after this many loads.
    private static let loadsMax = 3

    private unowned let store: any Store
    private let timeouts: Timeouts
    let loader: CollectionLoader
    /// See `Executor.onExpiringFields`.
    var onExpiringFields: ((KeyState) -> Void)?
    /// The memory limit of the cache.
    let bytesMax: Int
    private var known: [ObjectName: Known] = [:]
    private var bytes = 0
    private var reservation: Reservation
    /// The memory reserved for large records that are waiting to be decoded.
    private var undecoded: Reservation
    private var sweptAt = Instant.start
    /// The large collection that was last evicted for lack of room, until it is cached again.
    private(set) var lastEvicted: ObjectName?
    /// Large collections that are no longer needed. They are kept until their last users have probably finished.
    private var discarded: [(value: any Sendable, at: Instant)] = []
    /// The readers that wait for the next read of each key. A key has an entry while a read of it is in flight.
    private var readers: [ObjectName: [Reader]] = [:]

    init(_ store: any Store, _ memory: any Memory, _ timeouts: Timeouts) {
        (self.store, self.timeouts, self.bytesMax) = (store, timeouts, memory.most / 2)
        self.reservation = Reservation(in: memory)
        self.undecoded = Reservation(in: memory)
        self.loader = CollectionLoader(store)
    }

    /// Reads a key. Readers without a lock that arrive during a read share the next read, so that a large collection is
    /// loaded only once.
    func read(_ get: GetRequest, through sender: (any RequestSender)? = nil, then: @escaping Reader) {
        if let sender { return self.fetch(get, through: sender, then: then) }
        if get.headOnly { return self.readHead(get, then: then) }
        guard get.lock == nil, get.reads == .standard, get.waitsForLock else { return self.fetch(get, then: then) }
        guard let count = self.readers[get.name]?.count else { return self.share(get.name, among: [then]) }
        guard count < Executor.waitingMax else { return then(.failure(.overloaded)) }
        self.readers[get.name]?.append(then)
    }

    private func share(_ name: ObjectName, among readers: [Reader]) {
        self.readers[name] = []
        self.fetch(GetRequest(name: name)) { result in
            for reader in readers { reader(result) }
            if let next = self.readers.removeValue(forKey: name), !next.isEmpty { self.share(name, among: next) }
        }
    }

    /// Reads a key's metadata without its value. A hash then appears to exist even if all its fields have expired.
    func readBareHead(_ get: GetRequest, then: @escaping Reader) {
        self.store.askPatiently(.get(get), timeout: self.timeout(get.lock)) { response in
            then(
                Result { () throws(Failure) in
                    var key = try KeyState(response, get.name, at: self.store.clusterTime, isHead: true)
                    key.lock = get.lock
                    key.limits = self.store.collectionLimits(in: get.name.bucket)
                    key.defaultTTL = self.store.defaultTTL(in: get.name.bucket)
                    return key
                })
        }
    }

    /// Whether `head` is that of a hash whose fields may all have expired, so that only they show whether it exists.
    func needsFields(_ head: borrowing KeyState) -> Bool {
        head.kind == .hash && !(self.store.showsOne(head.name) && head.stored?.version.hasPermanentFields == true)
    }

    /// Reads a key's metadata, and then the whole key if it `needsFields`.
    private func readHead(_ get: GetRequest, then: @escaping Reader) {
        self.readBareHead(get) { head in
            guard case .success(let key) = head, self.needsFields(key) else { return then(head) }
            var again = GetRequest(name: get.name)
            if self.store.usesBallots(in: get.name.bucket) {
                // Read under the same lock, because a read without it could wait for the caller's own transaction. A
                // strict key under a lease never gets here: `Execution` calls `readBareHead` instead.
                again = get
                again.headOnly = false
            }
            self.read(again) { result in
                guard case .success(var whole) = result else { return then(result) }
                whole.lock = get.lock
                if whole.hasExpiringFields { self.onExpiringFields?(whole) }
                then(whole.isHollow && whole.context == key.context ? .success(whole) : head)
            }
        }
    }

    private func timeout(_ lock: RequestID?) -> TimeSpan { lock == nil ? self.timeouts.plain : self.timeouts.locked }

    private func ask(
        _ request: ClientRequest, through sender: (any RequestSender)?, timeout: TimeSpan,
        then: @escaping (ClientResponse) -> Void
    ) {
        if let sender { return sender.ask(request, then: then) }
        self.store.ask(request, timeout: timeout, then: then)
    }

    private func fetch(
        _ get: GetRequest, through sender: (any RequestSender)? = nil, loads: Int = 0, repeats: Int = 0,
        then: @escaping Reader
    ) {
        let (name, lock) = (get.name, get.lock)
        // The response will continue the cached journal, so hold on to it in case the cache entry changes meanwhile.
        let before = self.known.isEmpty ? nil : self.known[name].map { Continued($0.journal) }
        var get = get
        get.journal = before?.journal?.mark ?? .start
        let isStrictGet = lock == nil && self.store.usesBallots(in: name.bucket)
        let fieldsAt = isStrictGet ? self.store.clusterTime : nil
        if isStrictGet, before?.journal?.collection?.all.hasExpiringMembers ?? false { get.hasExpiringFields = true }
        let checksFields = isStrictGet && !get.hasExpiringFields && repeats == 0
        let then = checksFields ? self.repeatingForExpiringFields(get, through: sender, then: then) : then
        let began = self.store.instant
        self.ask(.get(get), through: sender, timeout: self.timeout(lock)) { [get] response in
            if case .failed = response, sender == nil,
                self.store.mayRepeat(.get(get), after: response, since: began, repeats: repeats)
            {
                return self.fetch(get, loads: loads, repeats: repeats + 1, then: then)
            }
            if case .found(let record) = response, let large = Siblings.largeJournal(in: record),
                large.bytesMissing > 0, before?.journal?.collection?.isContinued(by: large) != true
            {
                return self.reload(get, through: sender, loads: loads, then: then)
            }
            if case .found(let record) = response, record.readableBytes > Self.quickBytes,
                (try? Siblings(encoded: record))?.versions.contains(where: {
                    $0.collectionKind != nil || $0.isStringJournal
                }) ?? false
            {
                return self.load(record, get, from: before?.journal.take(), fieldsAt: fieldsAt, then: then)
            }
            if let old = before?.journal?.collection, case .found(let record) = response,
                old.all.bytes > Self.quickBytes,
                Siblings(journal: record)?.versions.first?.journal?.name != old.mark.name
            {
                self.discard(old)
            }
            do throws(Failure) {
                var key = try KeyState(response, name, at: self.store.clusterTime, fieldsAt: fieldsAt) { version in
                    version.journal.flatMap { self.follow(name, to: version, $0, from: before?.journal.take()) }
                }
                if before?.journal != nil { self.forget(name) }
                guard !key.lacksLargeJournal else { return self.reload(get, through: sender, loads: loads, then: then) }
                key.lock = lock
                key.limits = self.store.collectionLimits(in: name.bucket)
                key.defaultTTL = self.store.defaultTTL(in: name.bucket)
                then(.success(key))
            } catch { then(.failure(error)) }
        }
    }

    /// Wraps `then` so that the get is repeated with `hasExpiringFields` set if it finds a hash with expiring fields.
    private func repeatingForExpiringFields(
        _ get: GetRequest, through sender: (any RequestSender)?, then: @escaping Reader
    ) -> Reader {
        { result in
            guard case .success(let key) = result, key.journal?.all.hasExpiringMembers ?? false else {
                return then(result)
            }
            var again = get
            again.hasExpiringFields = true
            self.fetch(again, through: sender, then: then)
        }
    }

    /// Loads a large collection whose cached journal is missing or too old to continue. This takes seconds. A read
    /// without a lock waits for the load. A locked read fails at once, so that its `Execution` waits without locks.
    private func reload(_ get: GetRequest, through sender: (any RequestSender)?, loads: Int, then: @escaping Reader) {
        guard loads < Self.loadsMax else { return then(.failure(.overloaded)) }
        let cached = self.known[get.name]?.journal.collection
        let again: (Failure?) -> Void = { failure in
            guard get.lock == nil else { return }
            if let failure { return then(.failure(failure)) }
            self.fetch(get, through: sender, loads: loads + 1, then: then)
        }
        if let cached, cached.isLarge, cached.mark != get.journal {
            // Another load has cached the collection since this read began, so just repeat the read.
            again(nil)
        } else {
            self.forget(get.name)
            self.loader.load(get.name, after: get.journal, keep: { self.replace(get.name, with: $0) }, then: again)
        }
        if get.lock != nil { then(.failure(.conflict)) }
    }

    private func replace(_ name: ObjectName, with journal: CollectionJournal) {
        self.forget(name)
        self.set(name, to: .collection(journal))
    }

    private func follow(
        _ name: ObjectName, to version: Version, _ mark: JournalMark, from before: consuming CachedJournal?
    ) -> CachedJournal? {
        let latest = self.known[name]?.journal.mark
        if latest == mark { before = self.known[name]?.journal }
        let isOvertaken = latest.map { $0.name == mark.name && $0.length > mark.length && $0 != before?.mark } ?? false
        // Drop the cached reference, so that the journal is changed in place.
        if !isOvertaken { self.set(name, to: nil) }
        let journal = before == nil ? CachedJournal(version) : before.take()?.following(version)
        if !isOvertaken { self.set(name, to: journal) }
        return journal
    }

    /// Decodes a large record on a background thread.
    private func load(
        _ record: ByteBuffer, _ get: GetRequest, from before: CachedJournal?, fieldsAt: WallTime?,
        then: @escaping Reader
    ) {
        let bytes = record.readableBytes
        // The first record is always accepted, so that a node without free memory can still drain a queue.
        if self.undecoded.bytes == 0 {
            self.undecoded.bytes = bytes
        } else if !self.undecoded.grow(by: bytes) {
            return then(.failure(.overloaded))
        }
        let began = self.store.instant
        // `lease` is nil for the locks of a transaction, which have no lease.
        let lease = get.lock.flatMap { self.store.leaseLeft(of: $0) > .zero ? $0 : nil }
        let limits = self.store.collectionLimits(in: get.name.bucket)
        let defaultTTL = self.store.defaultTTL(in: get.name.bucket)
        self.store.doAside { [now = self.store.clusterTime] in
            Result { () throws(Failure) in
                var key = try KeyState(.found(record: record), get.name, at: now, fieldsAt: fieldsAt) {
                    before?.following($0) ?? CachedJournal($0)
                }
                key.lock = get.lock
                key.limits = limits
                key.defaultTTL = defaultTTL
                return key
            }
        } then: { result in
            self.undecoded.bytes -= bytes
            if let old = before?.collection { self.discard(old) }
            self.set(get.name, to: (try? result.get())?.cachedJournal)
            guard case .success(let key) = result else { return then(result) }
            if key.lacksLargeJournal { return self.reload(get, through: nil, loads: Self.loadsMax - 1, then: then) }
            // After a slow load, the lease may be about to expire. The retry will find the collection in the cache.
            let isSlow = get.lock != nil && self.store.instant.since(began) > Execution.renewInterval
            let isLeaseShort = lease.map { self.store.leaseLeft(of: $0) <= Execution.renewInterval } ?? false
            let isLate = isSlow && key.wasLarge || isLeaseShort && key.cachedJournal != nil
            then(isLate ? .failure(.conflict) : result)
        }
    }

    /// Builds the writes that store the changes to `keys`. A large collection that is written in full is encoded on a
    /// background thread.
    func requests(for keys: [KeyState], _ id: RequestID, then: @escaping (Result<[WriteRequest], KeyError>) -> Void) {
        let encoders = SmallArray(keys.indices.lazy.map { self.encoder(for: keys[$0], id) })
        @Sendable func encode(upTo most: Int) -> Result<[WriteRequest], KeyError> {
            Result { () throws(KeyError) in
                var writes: [WriteRequest] = []
                writes.reserveCapacity(keys.count)
                for index in keys.indices {
                    if let write = try encoders[index].write(of: keys[index], upTo: most) { writes.append(write) }
                }
                return writes
            }
        }
        func finish(_ result: Result<[WriteRequest], KeyError>) {
            for write in self.known.isEmpty ? [] : (try? result.get()) ?? [] { self.forgetIfReplaced(by: write) }
            then(result)
        }
        let quick = encode(upTo: Self.quickBytes)
        if case .failure(.deferred) = quick {
            self.store.doAside({ encode(upTo: .max) }, then: finish)
        } else {
            finish(quick)
        }
    }

    /// If `isIsolated` is false, other writes can come between the read and this write. It can then neither append to
    /// the journal nor carry an `Intent`, so the coordinator derives its effect from the versions that it supersedes.
    private func encoder(for key: borrowing KeyState, _ id: RequestID, mayAppend: Bool = true, isIsolated: Bool = true)
        -> WriteEncoder
    {
        let followsRules = self.store.showsOne(key.name) || key.isCounterOrCollection && self.store.hasAdoptedCurrent
        return WriteEncoder(
            id: id, mayAppend: mayAppend && isIsolated, byRules: isIsolated && followsRules,
            removalTime: key.kind == nil ? .max : self.store.removalTime.milliseconds, isLinked: self.store.isLinked)
    }

    private func forgetIfReplaced(by write: WriteRequest) {
        if !self.known.isEmpty, !ClientRequest.write(write).isAppending { self.forget(write.name) }
    }

    /// Writes a single key outside of a transaction. `then` receives the error, or nil on success.
    func write(
        _ key: KeyState, _ id: RequestID, mayAppend: Bool = true, through sender: (any RequestSender)? = nil,
        then: @escaping (ExecutionError?) -> Void
    ) {
        let encoder = self.encoder(for: key, id, mayAppend: mayAppend, isIsolated: sender?.takesLock ?? true)
        let quick = Result { () throws(KeyError) in try encoder.write(of: key, upTo: Self.quickBytes) }
        guard case .failure(.deferred) = quick else { return self.send(quick, of: key, through: sender, then: then) }
        self.store.doAside {
            Result { () throws(KeyError) in try encoder.write(of: key, upTo: .max) }
        } then: {
            self.send($0, of: key, through: sender, then: then)
        }
    }

    private func send(
        _ result: Result<WriteRequest?, KeyError>, of key: KeyState, through sender: (any RequestSender)?,
        then: @escaping (ExecutionError?) -> Void
    ) {
        let write: WriteRequest?
        do throws(KeyError) { write = try result.get() } catch { return then(.key(error)) }
        guard let write else { return then(nil) }
        self.forgetIfReplaced(by: write)
        // Refuse the write if the lease has expired. After a long pause the node has forgotten the lock, and would not
        // know that the write depends on a read under it.
        if let lock = key.lock, self.store.leaseLeft(of: lock) <= .zero { return then(.failed(.overloaded)) }
        let request = ClientRequest.write(write)
        let wasLarge = key.wasLarge
        let again =
            request.isAppending ? { self.write(key, write.id, mayAppend: false, through: sender, then: then) } : nil
        self.ask(request, through: sender, timeout: self.timeouts.locked) { response in
            if case .stored = response { return then(nil) }
            // Do not fall back to writing a large collection in full, which would take longer than any lease.
            if wasLarge, Failure(response).isRetryableConflict { return then(.failed(.overloaded)) }
            if let again, response.refusesAppending, !wasLarge { return again() }
            then(.failed(Failure(response)))
        }
    }

    /// Keeps the hash index of a collection that was scanned, because requests for further pages will follow.
    func noteScan(of name: ObjectName) {
        guard var journal = self.known[name]?.journal.collection else { return }
        journal.keepHashOrder()
        self.set(name, to: .collection(journal))
    }

    // MARK: - Memory

    /// Frees a large collection on a background thread. Freeing a million members takes a tenth of a second.
    func discard(_ all: Collection) {
        if all.count(at: 0) > Self.quickBytes / 32 { self.freeLater(all) }
    }

    private func discard(_ journal: CollectionJournal) {
        if journal.all.count(at: 0) > Self.quickBytes / 32 || journal.isLarge { self.freeLater(journal) }
    }

    private func freeLater(_ value: any Sendable) {
        self.discarded.append((value, self.store.instant))
        if self.discarded.count > 2 { self.freeOldest() }
    }

    private func freeOldest() { self.store.freeAside(self.discarded.removeFirst().value) }

    private func forget(_ name: ObjectName) {
        guard let old = self.known[name]?.journal else { return }
        if let journal = old.collection { self.discard(journal) }
        self.set(name, to: nil)
    }

    /// Frees discarded collections and evicts idle ones.
    func sweep(at now: Instant) {
        if let at = self.discarded.first?.at, now.since(at) > .seconds(2) { self.freeOldest() }
        guard now.since(self.sweptAt) > Self.idleMost / 5 else { return }
        self.sweptAt = now
        for name in self.known.filter({ now.since($0.value.usedAt) > Self.idleMost }).keys.sorted() {
            self.forget(name)
        }
    }

    /// Sets or removes a cache entry. If the cache exceeds `bytesMax`, the least recently used entries are evicted. The
    /// new entry is always kept.
    private func set(_ name: ObjectName, to journal: CachedJournal?) {
        self.bytes -= self.known.removeValue(forKey: name)?.bytes ?? 0
        if let journal {
            if self.lastEvicted == name { self.lastEvicted = nil }
            let new = Known(journal: journal, usedAt: self.store.instant)
            self.bytes += new.bytes
            if self.bytes > self.bytesMax {
                let oldest = self.known.map { ($0.value.usedAt, $0.key) }.sorted { $0 < $1 }
                for (_, other) in oldest where self.bytes > self.bytesMax - self.bytesMax / 8 {
                    self.bytes -= self.known[other]?.bytes ?? 0
                    if self.known[other]?.journal.collection?.isLarge ?? false { self.lastEvicted = other }
                    if let evicted = self.known.removeValue(forKey: other)?.journal.collection { self.discard(evicted) }
                }
            }
            self.known[name] = new
        }
        self.reservation.bytes = min(self.bytes, self.bytesMax)
    }
}
