import GyreBase
import GyreCausality
import GyreMessages
import GyreNode
import NIOCore
import Testing

/// A node that does not own a strict key asks its owners for the lock at the same time.
struct ParallelLockTests {
    private let key: StrictKey
    private let owners: [Int]
    private let others: [Int]

    init() throws {
        let key = try StrictKey(count: 5)
        let owners = key.owners
        self.key = key
        self.owners = owners
        self.others = (0..<5).filter { !owners.contains($0) }
        key.put("old", at: owners[0])
        // Within the same millisecond, the ballot of a lock may be lower than that of the put.
        key.cluster.advance(.milliseconds(10))
    }

    private func lock(_ id: RequestID, at index: Int) -> ClientResponse? {
        self.key.cluster.ask(index, .get(GetRequest(name: self.key.name, lock: id)))
    }

    @Test func theLockAndTheReadTakeOneRoundTrip() {
        self.key.cluster.sent = []
        #expect(values(self.lock(self.key.nextID(), at: self.others[0])) == ["old"])
        #expect(self.key.cluster.sent.count == 4)
    }

    @Test func aSecondHolderWaitsAndReadsTheWriteOfTheFirst() {
        let id = self.key.nextID()
        let read = self.lock(id, at: self.others[0])
        #expect(self.lock(self.key.nextID(), at: self.others[1]) == nil)
        let put = PutRequest(id: id, name: self.key.name, seen: .given(context(read)), value: ByteBuffer(string: "new"))
        #expect(self.key.cluster.ask(self.others[0], .put(put)).isStored)
        #expect(values(self.key.cluster.nodes[self.others[1]].answers.last?.1) == ["new"])
    }

    @Test(arguments: 0..<3) func aSilentOwnerIsSkipped(place: Int) {
        self.key.cluster.silent = [self.key.cluster.ids[self.owners[place]]]
        _ = self.lock(self.key.nextID(), at: self.others[0])
        self.key.cluster.advance(.milliseconds(200))
        #expect(values(self.key.cluster.latestAnswer(self.others[0])) == ["old"])
    }
}
