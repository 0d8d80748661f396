import GyreBase
import GyreCausality
import GyreMessages
import GyreSimulator
import NIOCore
import Testing

extension LinkedRegions {
    /// Active-active regions with the given node counts, whose links are up.
    static func linked(_ nodes: [Int], seed: UInt64 = 1, logBytes: UInt64 = 1 << 20) throws -> LinkedRegions {
        let regions = try LinkedRegions(nodes: nodes, seed: seed, logBytes: logBytes)
        for region in nodes.indices.dropFirst() {
            try #require(try regions.add(region, home: .activeActive) == .done)
        }
        try regions.settle()
        return regions
    }

    /// Mends all cuts, and waits until every link says that it is up and has no lag.
    func settle(at place: SourceLocation = #_sourceLocation) throws {
        self.cut(nil)
        let count = self.clusters.count
        var links: [LinkFigures] = []
        for _ in 0..<40 {
            // Members tell each other their figures every second.
            try self.wait(.milliseconds(1_500))
            links = (0..<count).flatMap(self.links)
            if links.count(where: { $0.state == "up" && $0.lagMilliseconds == 0 }) == count * (count - 1) { return }
        }
        Issue.record("not settled: \(links)", sourceLocation: place)
    }

    /// Cuts a region off, and waits until its connections have ended.
    func sever(_ region: Int) throws {
        self.cut(region)
        try self.wait(.seconds(7))
    }

    /// Every region gives these replies.
    func expect(_ commands: [String], _ replies: String, at place: SourceLocation = #_sourceLocation) throws {
        for region in self.clusters.indices {
            let came = try self.ask(commands, in: region)
            #expect(came == replies, "in \(Self.names[region])", sourceLocation: place)
        }
    }

    /// Within a minute no name is left on any disk of which that is true.
    func expectNoName(at place: SourceLocation = #_sourceLocation, where isSo: (ObjectName) -> Bool) throws {
        func rest() -> Set<ObjectName> { Set(self.clusters.flatMap(\.storedNames)).filter(isSo) }
        for _ in 0..<60 where !rest().isEmpty { try self.wait(.seconds(1)) }
        #expect(rest() == [], sourceLocation: place)
    }

    /// All owners in all regions come to have the same records.
    func expectEqual(at place: SourceLocation = #_sourceLocation) throws {
        try self.expectNoName(at: place) { name in Set(self.clusters.flatMap { $0.records(of: name) }).count > 1 }
    }

    /// The page of the change feed that follows another, or the first.
    func feed(after page: FeedPage? = nil, in region: Int = 0) throws -> FeedPage {
        let response = try self.ask(
            FeedRequest(bucket: nil, prefix: ByteBuffer(), cursor: page?.cursor).request, in: region)
        let body: ByteBuffer? = if case .inquired(let body) = response { body } else { nil }
        return try FeedPage(fieldBytes: #require(body, "\(response)"))
    }
}

extension ClientResponse {
    /// The text of a failure; nil for success.
    var refusal: String? {
        guard case .failed(let failure) = self else { return nil }
        if case .badRequest(let reason) = failure { return reason }
        return "\(failure)"
    }
}
