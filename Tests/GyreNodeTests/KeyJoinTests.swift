import GyreBase
import GyreMessages
import GyreNode
import NIOCore
import Testing

@Suite("The merge join of two listings")
struct KeyJoinTests {
    private static func names(_ numbers: some Sequence<Int>) throws -> [ObjectName] {
        try numbers.map { try ObjectName(bucket: ByteBuffer(string: "b"), key: ByteBuffer(string: "k\($0)")) }.sorted()
    }

    private func join(_ local: [ObjectName], _ remote: [ObjectName], pageSize: Int) -> (KeyJoin, pages: Int) {
        var join = KeyJoin()
        var pages = 0
        while let request = join.request {
            let rest = (request.side == .local ? local : remote).drop { ListPosition(of: $0.token) < request.from }
            let next = rest.dropFirst(pageSize).first.map { ListPosition(of: $0.token) }
            guard join.add(Array(rest.prefix(pageSize)), next: next, from: request.side) else {
                Issue.record("a valid page was refused")
                break
            }
            pages += 1
        }
        return (join, pages)
    }

    @Test(arguments: [1, 3, 100])
    func itFindsASingleCommonKeyWhereverItLies(pageSize: Int) throws {
        let local = try Self.names(0..<30)
        let remote = try Self.names(30..<50)
        #expect(self.join(local, remote, pageSize: pageSize).0.collisions == [])
        for name in local {
            let both = (remote + [name]).sorted()
            #expect(self.join(local, both, pageSize: pageSize).0.collisions == [name])
            #expect(self.join(both, local, pageSize: pageSize).0.collisions == [name])
        }
    }

    @Test(arguments: [0, 2])
    func aSmallClusterSparesTheLargeOneMostPages(count: Int) throws {
        let large = try Self.names(0..<1_000)
        let small = try Self.names(1_000..<1_000 + count)
        #expect(self.join(large, small, pageSize: 10).pages <= 2 + count)
        #expect(self.join(small, large, pageSize: 10).pages <= 2 + count)
    }

    @Test func aPageThatIsUnsortedUnaskedOrMakesNoProgressIsRefused() throws {
        let names = try Self.names(0..<2)
        var join = KeyJoin()
        let results = [
            join.add(names.reversed(), next: nil, from: .local), join.add(names, next: nil, from: .remote),
            join.add([], next: .start, from: .local),
        ]
        #expect(results == [false, false, false])
    }
}
