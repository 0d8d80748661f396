import GyreBase
import GyreMessages
import GyreWire
import Testing

@Suite("The protocol versions that a handshake accepts")
struct VersionObjectionTests {
    private static let older = [0, 1, 22, FormatVersion.previous.rawValue - 1]
    private static let supported = [FormatVersion.previous.rawValue, WireLimits.protocolVersion]
    private static let newer = [FormatVersion.current.rawValue + 1, UInt16.max]

    private func objections(toHelloOf version: UInt16) -> [String?] {
        [.client(name: "me"), .region].map { Hello(protocolVersion: version, cluster: "c", role: $0).versionObjection }
    }

    private func objection(toWelcomeOf version: UInt16) -> String? {
        Welcome(protocolVersion: version, cluster: "c", node: NodeID(rawValue: 9)).versionObjection
    }

    @Test(arguments: Self.supported)
    func thisReleaseAndThePreviousOneAreAccepted(version: UInt16) {
        #expect(self.objections(toHelloOf: version) == [nil, nil])
        #expect(self.objection(toWelcomeOf: version) == nil)
    }

    @Test(arguments: Self.older)
    func anOlderProgramIsRefusedWithTheRemedy(version: UInt16) {
        let previous = FormatVersion.previousRelease
        let current = FormatVersion.currentRelease
        let refusal =
            "Gyre \(current) does not accept nodes or clients before \(previous); upgrade the program that connects"
        #expect(self.objections(toHelloOf: version) == [refusal, refusal])
        #expect(
            self.objection(toWelcomeOf: version)
                == "runs a version before \(previous), which Gyre \(current) cannot talk to; upgrade its cluster")
    }

    /// A hello offers the newest version of its sender, whereas a welcome names the version that the connection uses.
    @Test(arguments: Self.newer)
    func aNewerVersionMayBeOfferedButNotChosen(version: UInt16) {
        #expect(self.objections(toHelloOf: version) == [nil, nil])
        #expect(
            self.objection(toWelcomeOf: version)
                == "uses protocol version \(version), which this version does not support")
    }
}
