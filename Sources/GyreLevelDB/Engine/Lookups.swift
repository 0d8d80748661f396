import Dispatch
import Glibc
import GyreStorage
import Synchronization

/// Estimates whether lookups wait for the disk or hit the page cache. Any thread may use it, but concurrent samples may
/// be lost.
struct LookupPace: ~Copyable, Sendable {
    private static let slowNanoseconds: Int64 = 80_000
    /// One bit for each of the last 64 lookups, set if it was slow. A mean would be skewed by one preempted lookup.
    private let history = Atomic<UInt64>(0)

    var isSlow: Bool { self.history.load(ordering: .relaxed).nonzeroBitCount >= 6 }

    func note(nanoseconds: Int64) {
        let bit: UInt64 = nanoseconds > Self.slowNanoseconds ? 1 : 0
        self.history.store(self.history.load(ordering: .relaxed) << 1 | bit, ordering: .relaxed)
    }
}

/// A thread pool that runs many lookups concurrently for a single owner. Its threads start on demand. Not thread-safe.
final class Lookups {
    /// The maximum number of concurrent lookups, and the maximum size of a record that they read.
    static let (widthMax, recordBytesMax) = (64, 128 << 10)

    private final class Desk: Sendable {
        let jobs = Mutex<[@Sendable () -> Void]>([])
        let (begun, ended) = (DispatchSemaphore(value: 0), DispatchSemaphore(value: 0))

        /// Runs jobs until the semaphore is signaled without a job.
        func serve() {
            repeat { self.begun.wait() } while self.doJob()
        }

        func doJob() -> Bool {
            guard self.jobs.withLock({ $0.popLast() })?() != nil else { return false }
            self.ended.signal()
            return true
        }
    }

    private let desk = Desk()
    private var threads: [pthread_t] = []

    deinit {
        for _ in self.threads { self.desk.begun.signal() }
        for thread in self.threads { pthread_join(thread, nil) }
    }

    /// Calls `body` for all items concurrently, and waits until all calls have finished.
    func map<Item: Sendable, Found: Sendable>(
        _ items: ArraySlice<Item>, _ body: @escaping @Sendable (Item) -> Found?
    ) -> [Found?] {
        while self.threads.count < items.count - 1,
            let thread = try? NamedThread.start("gyre-lookup", self.desk.serve)
        {
            self.threads.append(thread)
        }
        guard items.count > 1, !self.threads.isEmpty else { return items.map(body) }
        let found = Mutex([Found?](repeating: nil, count: items.count))
        for (place, item) in items.enumerated() {
            let job: @Sendable () -> Void = {
                let one = body(item)
                found.withLock { $0[place] = one }
            }
            self.desk.jobs.withLock { $0.append(job) }
            if place > 0 { self.desk.begun.signal() }
        }
        _ = self.desk.doJob()
        for _ in items { self.desk.ended.wait() }
        return found.withLock { $0 }
    }
}
