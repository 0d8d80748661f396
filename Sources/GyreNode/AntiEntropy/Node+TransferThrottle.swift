import GyreBase
import GyreMerkle
import GyreMessages

/// Another node's request for a page of records, which waits for the throttle.
struct DelayedPage {
    let question: ExchangeQuestion
    let partition: Int
    let asker: ExchangeAsker
    /// When the request is served regardless of the throttle, well before the other node gives up on it.
    let deadline: Instant
}

/// Applies `TransferThrottle`. The sending node needs it too, because a joining node has no clients to measure.
extension Node {
    /// Records the latency of a client's read.
    mutating func noteForegroundRead(since started: Instant) {
        self.healing.throttle.reads.record(self.now.instant.since(started))
    }

    /// Accounts for a page by its number of keys or its bytes, whichever is closer to the limit of a page.
    mutating func notePage(_ records: [NamedRecord], _ direction: TransferThrottle.Direction) {
        let bytes = records.reduce(0) { $0 + $1.bytes }
        let permille = max(
            records.count * 1_000 / ExchangeMachine.pageMaxDefault, bytes * 1_000 / self.options.exchange.batchBytesMax)
        self.healing.throttle.charge(direction, permille: permille * 100 / self.options.pace, at: self.now.instant)
    }

    /// Queues a request for a page, or rejects it if the queue is full.
    mutating func delayPage(_ question: ExchangeQuestion, of partition: Int, _ asker: ExchangeAsker) {
        guard self.healing.delayedPages.count < self.options.exchange.servedMax else {
            self.counters.overloaded += 1
            return self.answer(asker, .overloaded)
        }
        let deadline = self.now.instant.advanced(by: TransferThrottle.delayMax)
        self.healing.delayedPages.append(
            DelayedPage(question: question, partition: partition, asker: asker, deadline: deadline))
    }

    /// Adjusts the throttle, and serves the requests that are due.
    mutating func continueThrottle() {
        let now = self.now.instant
        self.healing.throttle.review(at: now)
        // The cost of a page is known only after it has been read, so one page is released per tick.
        var hasTurn = !self.healing.throttle.delays(.serving, at: now)
        while let page = self.healing.delayedPages.first, hasTurn || now >= page.deadline {
            hasTurn = false
            self.healing.delayedPages.removeFirst()
            self.admit(page.question, of: page.partition, page.asker)
        }
    }
}
