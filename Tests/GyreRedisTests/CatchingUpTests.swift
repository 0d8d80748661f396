import GyreBase
import GyreCausality
import GyreMessages
import GyreSimulator
import NIOCore
import Testing

/// Reads after an outage of two owners, whose writes are on one owner and in the hints of two fallback nodes.
@Suite("Owners that are catching up")
struct CatchingUpTests {
    private static let keyCount = 1_500

    private let cluster: RedisCluster
    private let bucket = ByteBuffer(string: "other")

    init() throws {
        self.cluster = try RedisCluster(nodes: 5)
        for node in [3, 4] { try self.cluster.kill(node) }
        try self.cluster.pass(.seconds(10))
        for number in 0..<Self.keyCount {
            let id = RequestID(client: 77, sequence: UInt64(number + 1))
            let put = PutRequest(id: id, name: try self.name(number), seen: .blind, value: ByteBuffer(string: "v"))
            _ = try self.cluster.ask(.put(put), at: number % 3)
        }
        for node in [3, 4] { try self.cluster.start(node) }
    }

    private func name(_ number: Int) throws -> ObjectName {
        try ObjectName(bucket: self.bucket, key: ByteBuffer(string: "k\(number)"))
    }

    private func isCatchingUp(_ node: Int) throws -> Bool {
        guard case .status(let report) = try self.cluster.ask(.admin(.status), at: node) else { return false }
        return report.damage.shortfall == .catchingUp
    }

    @Test(arguments: [0, 3])
    func readsFindEveryAcknowledgedKey(node: Int) throws {
        for number in 0..<200 {
            let response = try self.cluster.ask(.get(GetRequest(name: try self.name(number))), at: node)
            if case .notFound = response { Issue.record("k\(number) was reported as absent") }
        }
        #expect(try self.isCatchingUp(3), "the reads took place during the delivery")
    }

    @Test func theStatusShowsTheBacklogUntilItIsDelivered() throws {
        try self.cluster.pass(.milliseconds(500))
        #expect(try (0..<5).filter(self.isCatchingUp) == [3, 4])
        try self.cluster.pass(.seconds(15))
        #expect(try (0..<5).filter(self.isCatchingUp) == [])
    }
}
