package import GyreBase
import HeapModule

/// The scheduled events, ordered by time and then by the order of scheduling.
///
/// The heap holds small entries that point into a pool of events, so sifting moves three words and never a payload. A
/// heap does not order ties, so sequence numbers break them to keep runs deterministic.
package struct EventQueue<Event> {
    private struct Entry: Comparable {
        let time: Instant
        let sequence: UInt64
        let slot: Int

        static func < (a: Entry, b: Entry) -> Bool {
            a.time == b.time ? a.sequence < b.sequence : a.time < b.time
        }
    }

    private var heap = Heap<Entry>()
    private var pool: [Event?] = []
    private var freeSlots: [Int] = []
    private var nextSequence: UInt64 = 0
    /// The world's clock: the time of the latest event. It never goes backward.
    package private(set) var now: Instant = .start

    package init() {}

    /// How many events are waiting.
    package var count: Int { self.heap.count }

    /// Schedules `event` for `time`, or for now if `time` is in the past.
    package mutating func schedule(_ event: Event, at time: Instant) {
        let slot: Int
        if let free = self.freeSlots.popLast() {
            slot = free
            self.pool[slot] = event
        } else {
            slot = self.pool.count
            self.pool.append(event)
        }
        self.heap.insert(Entry(time: max(time, self.now), sequence: self.nextSequence, slot: slot))
        self.nextSequence += 1
    }

    /// Schedules `event` to occur after `span`.
    package mutating func schedule(_ event: Event, after span: TimeSpan) {
        self.schedule(event, at: self.now.advanced(by: span))
    }

    /// Advances the clock to `time`. No event may be due before then.
    mutating func pass(to time: Instant) { self.now = max(self.now, time) }

    /// The next event, if it is due by `limit`.
    func peek(until limit: Instant) -> Event? {
        guard let first = self.heap.min, first.time <= limit else { return nil }
        return self.pool[first.slot]
    }

    /// Removes the next event and advances the clock to its time. Returns nil if no event is due by `limit`.
    package mutating func next(until limit: Instant) -> Event? {
        guard let first = self.heap.min, first.time <= limit else { return nil }
        precondition(first.time >= self.now, "event at \(first.time) before \(self.now)")
        self.now = first.time
        self.heap.removeMin()
        let event = self.pool[first.slot]
        self.pool[first.slot] = nil
        self.freeSlots.append(first.slot)
        return event
    }
}
