import GyreMessages
import Testing

@Suite("The access modes of linked regions")
struct LinkAccessTests {
    private static let all = ([nil] + AccessMode.allCases.map(Optional.some)).flatMap { stored in
        AccessMode.allCases.map { LinkAccess(stored: stored, least: $0) }
    }

    @Test func aNodeWithoutTheSettingSendsWhatOlderProgramsSend() {
        #expect(LinkAccess(stored: nil, least: .off).text == "")
        #expect(LinkAccess(stored: .audit, least: .off).text == "audit")
        #expect(LinkAccess(stored: nil, least: .on).text == ":on")
        #expect(LinkAccess(stored: .off, least: .audit).text == "off:audit")
        for access in Self.all { #expect(LinkAccess(text: access.text) == access) }
        for text in [":", "on:off", "on:on:on", "strict", ":strict"] { #expect(LinkAccess(text: text) == nil) }
    }

    @Test func nodesAreConnectedOnlyIfTheyAgreeWhicheverStoredModeWins() {
        for own in Self.all {
            for other in Self.all {
                let agrees = [own.stored, other.stored].allSatisfy { stored in
                    LinkAccess(stored: stored, least: own.least).inForce
                        == LinkAccess(stored: stored, least: other.least).inForce
                }
                let isConnected = own.objection(in: "eu", to: other, in: "us") == nil
                #expect(isConnected == (other.objection(in: "us", to: own, in: "eu") == nil))
                #expect(isConnected || !agrees, "\(own) \(other)")
                if own.stored == other.stored { #expect(isConnected == (own.inForce == other.inForce)) }
                if isConnected { #expect(min(own.inForce, other.inForce) >= max(own.least, other.least)) }
            }
        }
    }

    @Test(arguments: [
        ("", "", true), ("on", "on", true), ("on", "", true), ("on", "off", false), ("on", "audit", false),
        (":on", "", false), (":on", "off", false), ("on:on", "", false), (":on", ":audit", false), (":on", ":on", true),
        (":on", "on", true), ("off:on", "on:on", true), ("off:on", "on", false),
    ])
    func aNewLinkMakesNeitherRegionLessStrict(eu: String, us: String, isLinked: Bool) throws {
        let first = try #require(LinkAccess(text: eu))
        let second = try #require(LinkAccess(text: us))
        #expect((first.objection(in: "eu", toLinking: second, in: "us") == nil) == isLinked)
        #expect((second.objection(in: "us", toLinking: first, in: "eu") == nil) == isLinked)
    }
}
