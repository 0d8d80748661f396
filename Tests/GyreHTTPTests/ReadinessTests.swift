import GyreHTTP
import GyreMembership
import GyreServer
import Testing

@Suite("A starting HTTP listener", .serialized, .timeLimit(.minutes(1)))
struct ReadinessTests {
    @Test("is ready when a write would be served, and not before")
    func readyMeansServed() async throws {
        // The node is the first seed and nobody is at the second, so it is a member before its cluster has formed.
        func seekNobody(_ options: inout ServerOptions) {
            let own = PeerAddress(host: "127.0.0.1", port: 2)
            options.advertise = own
            options.seeds = [own, PeerAddress(host: "127.0.0.1", port: 1)]
        }
        try await ListenerFixture.with(seekNobody) { listener in
            #expect(try await listener.ask("GET", "/readyz").status == 503)
            var isReady = false
            let deadline = ContinuousClock.now + .seconds(45)
            while !isReady, ContinuousClock.now < deadline {
                isReady = try await listener.ask("GET", "/readyz").status == 200
                let put = try await listener.ask("PUT", "/buckets/b/keys/k?timeout=10", body: "v".utf8)
                // The short timeout shows that the put is begun at once. The disk may take longer than that.
                let isBegun = put.status == 204 || put.text.contains(#""error":"unknown""#)
                if isReady { #expect(isBegun, "\(put.text)") }
            }
            #expect(isReady)
        }
    }

    @Test("lets nobody in while its address is tried")
    func trialAcceptsNobody() async throws {
        // Below the ports that connections begin at, or one of them could meet itself.
        // Other tests reserve the ports from 20,000 on.
        let candidates = (0..<100).map { _ in PeerAddress(host: "127.0.0.1", port: .random(in: 15_000..<20_000)) }
        let address = try #require(candidates.first { (try? HTTPListener.check($0)) != nil })
        let trials = Task.detached { for _ in 0..<5_000 { try HTTPListener.check(address) } }
        let accepted = try await blocking { (0..<5_000).count { _ in (try? RawHTTP(port: address.port)) != nil } }
        try await trials.value
        #expect(accepted == 0)
    }
}
