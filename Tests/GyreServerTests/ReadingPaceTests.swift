import GyreServer
import Testing

@Suite("The pace of a thread for sockets")
struct ReadingPaceTests {
    /// The last sleep after 20 ms in which `clients` take turns, and `batch` of them are read every `step` microseconds.
    private func sleep(_ pace: inout ReadingPace, clients: Int, batch: Int = 1, step: Int, from start: Int = 0) -> Int {
        var (sleep, next) = (0, 0)
        for now in stride(from: start + step, through: start + 20_000, by: step) {
            for _ in 0..<batch {
                pace.noteRead(of: next)
                next = (next + 1) % clients
            }
            sleep = pace.handOver(at: now)
        }
        return sleep
    }

    @Test(arguments: [
        // A crowd that asks 50,000 times a second; a smaller one, each of which asks every 640 µs.
        (clients: 64, batch: 1, step: 20, sleep: 200), (clients: 32, batch: 1, step: 20, sleep: 110),
        // What one rest has gathered does not keep the thread from the next.
        (clients: 64, batch: 15, step: 300, sleep: 200),
        // Few clients, however fast.
        (clients: 1, batch: 1, step: 20, sleep: 0), (clients: 16, batch: 1, step: 20, sleep: 0),
        // A crowd that asks 10,000 times a second.
        (clients: 1_000, batch: 1, step: 100, sleep: 0),
        // A thread that has enough to do.
        (clients: 1_000, batch: 50, step: 500, sleep: 0),
    ])
    func onlyACrowdThatAsksFastWaits(_ example: (clients: Int, batch: Int, step: Int, sleep: Int)) {
        var pace = ReadingPace()
        #expect(self.sleep(&pace, clients: example.clients, batch: example.batch, step: example.step) == example.sleep)
    }

    @Test func whoComesAfterACrowdDoesNotWait() {
        var pace = ReadingPace()
        #expect(self.sleep(&pace, clients: 64, step: 20) > 0)
        pace.noteRead(of: 3)
        #expect(pace.handOver(at: 30_000) == 0)
        #expect(self.sleep(&pace, clients: 1, step: 20, from: 30_000) == 0)
    }
}
