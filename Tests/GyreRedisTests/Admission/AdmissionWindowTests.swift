import GyreBase
import GyreExecutor
import Testing

/// Clients that repeat a transaction, on a cluster that serves `rate` a second and adds a fixed `delay` to each.
private final class Model {
    var rate: Int64
    private let delay: TimeSpan
    private let window = AdmissionWindow()
    private var now = Instant.start
    private var idleClients: Int
    private var busyUntil = Instant.start
    private var running: [(end: Instant, ticket: AdmissionWindow.Ticket)] = []
    private(set) var successes = 0
    private(set) var refusals = 0
    private(set) var longestRun = TimeSpan.zero

    init(clients: Int, rate: Int64, delay: TimeSpan) {
        self.idleClients = clients
        self.rate = rate
        self.delay = delay
    }

    /// Resets the figures, and lets time pass.
    func run(seconds: Int) {
        self.successes = 0
        self.refusals = 0
        self.longestRun = .zero
        for _ in 0..<seconds * 100 {
            self.now = self.now.advanced(by: .milliseconds(10))
            while let first = self.running.first, first.end <= self.now {
                self.running.removeFirst()
                self.successes += 1
                self.idleClients += 1
                first.ticket.release(at: self.now)
            }
            self.window.onTick(at: self.now)
            for _ in 0..<self.idleClients {
                self.idleClients -= 1
                self.window.awaitRoom(at: self.now) { [unowned self] in self.begin(isAdmitted: $0) }
            }
        }
    }

    private func begin(isAdmitted: Bool) {
        guard isAdmitted else {
            self.refusals += 1
            self.idleClients += 1
            return
        }
        self.busyUntil = max(self.busyUntil, self.now).advanced(by: .seconds(1) / self.rate)
        let end = self.busyUntil.advanced(by: self.delay)
        self.longestRun = max(self.longestRun, end.since(self.now))
        self.running.append((end, self.window.occupy(keyCount: 2, at: self.now)))
    }
}

@Suite("The admission window")
struct AdmissionWindowTests {
    @Test func shrinksWhenTheClusterSlowsDown() {
        let model = Model(clients: 2_000, rate: 2_000, delay: .milliseconds(5))
        model.run(seconds: 3)
        #expect(model.successes > 5_700)
        #expect(model.refusals == 0)
        model.rate = 300
        model.run(seconds: 5)
        model.run(seconds: 5)
        #expect(model.successes > 1_450)
        #expect(model.refusals > 0)
        #expect(model.longestRun < .milliseconds(500))
    }

    @Test(arguments: [40, 200] as [Int64])
    func doesNotTakeSlowLinksForOverload(milliseconds: Int64) {
        let model = Model(clients: 300, rate: 100_000, delay: .milliseconds(milliseconds))
        model.run(seconds: 4)
        model.run(seconds: 2)
        #expect(model.successes >= 300 * (2_000 / Int(milliseconds + 10)))
    }

    @Test func stopsCountingStalledTransactions() {
        let window = AdmissionWindow()
        var admitted = 0
        for _ in 0..<100 {
            window.awaitRoom(at: .start) { isAdmitted in
                #expect(isAdmitted)
                admitted += 1
                _ = window.occupy(keyCount: 2, at: .start)
            }
        }
        #expect(admitted == 64)
        window.onTick(at: Instant.start.advanced(by: .milliseconds(500)))
        #expect(admitted == 100)
    }

    @Test func aFewLongWaitsDoNotLetBlockedKeysCountForLonger() {
        let window = AdmissionWindow()
        let later = Instant.start.advanced(by: .seconds(3))
        let blocked = (0..<4).map { _ in window.occupy(keyCount: 2, at: .start) }
        for ticket in blocked { ticket.release(at: later) }
        for _ in 0..<20 { window.occupy(keyCount: 2, at: later).release(at: later) }
        for _ in 0..<100 { _ = window.occupy(keyCount: 2, at: later) }
        var isAdmitted = false
        window.awaitRoom(at: later) { isAdmitted = $0 }
        #expect(!isAdmitted)
        window.onTick(at: later.advanced(by: .milliseconds(500)))
        #expect(isAdmitted)
    }

    @Test func refusesAtOnceIfItsQueueIsFull() {
        let window = AdmissionWindow()
        let blocker = window.occupy(keyCount: 1_000, jobCount: 500, at: .start)
        var answers: [Bool] = []
        for _ in 0...AdmissionWindow.waitingMax {
            window.awaitRoom(at: .start) { isAdmitted in
                answers.append(isAdmitted)
                // Transactions that end within their own start must not overflow the stack.
                if isAdmitted { window.occupy(keyCount: 2, at: .start).release(at: .start) }
            }
        }
        #expect(answers == [false])
        blocker.release(at: .start)
        #expect(answers.count { $0 } == AdmissionWindow.waitingMax)
    }
}
