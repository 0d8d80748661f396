import GyreBase
import GyreCausality
import GyreMessages
import NIOCore
import Testing

@testable import GyreBackup

@Suite("What a restore takes for newer")
struct RestoreRuleTests {
    private static let node = NodeID(rawValue: 1)
    private static let began: UInt64 = 100_000
    /// The backup has this, and has seen nothing else.
    private static let kept = Self.version("5000", dot: 5, at: 50_000)

    private static func version(
        _ value: String, dot: UInt64, at milliseconds: UInt64, step: UInt16 = 0, until end: UInt64? = nil
    ) -> Version {
        Version(
            dot: Dot(node: Self.node, counter: dot),
            time: HybridTime(wall: WallTime(milliseconds: milliseconds), logical: step),
            expiry: end.map { WallTime(milliseconds: $0) }, metadata: .none, value: ByteBuffer(string: value))
    }

    private func isNewer(_ found: Version, in target: RestoreRule.Target, restoredFrom began: UInt64? = nil) throws
        -> Bool
    {
        let name = try ObjectName(bucket: ByteBuffer(string: "b"), key: ByteBuffer(string: "k"))
        let note = began.map {
            RestoreNote(
                name: name, fingerprint: RestoreNote.fingerprint(of: found), source: Self.node, beganMilliseconds: $0)
        }
        return RestoreRule(target: target, beganMilliseconds: Self.began, nodes: [Self.node]).isNewer(
            Siblings(context: VersionVector([found.dot]), sorted: [found]), thanSeen: VersionVector([Self.kept.dot]),
            [Self.kept], notes: note.map { [$0] } ?? [])
    }

    @Test func inTheBackupsOwnClusterCausalityDecidesAndNoDate() throws {
        #expect(try self.isNewer(Self.version("1", dot: 6, at: 1), in: .sameCluster))
        #expect(try !self.isNewer(Self.version("1", dot: 4, at: 200_000), in: .sameCluster))
    }

    @Test func elsewhereWhatMayHaveBeenDatedBackIsNewer() throws {
        #expect(try self.isNewer(Self.version("1", dot: 1, at: 99_001), in: .otherCluster))
        #expect(try !self.isNewer(Self.version("1", dot: 9, at: 99_000), in: .otherCluster))
        #expect(try self.isNewer(Self.version("5000", dot: 1, at: 50_000, step: 1, until: 900_000), in: .otherCluster))
    }

    @Test func inAnotherBucketOnlyTheBackupsOwnVersionIsNotNewer() throws {
        #expect(try self.isNewer(Self.version("1", dot: 1, at: 1), in: .otherBucket))
        #expect(try !self.isNewer(Self.version("5000", dot: 9, at: 50_000, until: 900_000), in: .otherBucket))
    }

    @Test(arguments: [RestoreRule.Target.sameCluster, .otherCluster])
    func whatARestoreWroteIsAsOldAsItsBackup(target: RestoreRule.Target) throws {
        #expect(try !self.isNewer(Self.version("1", dot: 9, at: 99_900), in: target, restoredFrom: 99_950))
        #expect(try self.isNewer(Self.version("1", dot: 9, at: 1), in: target, restoredFrom: 100_001))
    }

    @Test func anotherTimeToLiveIsAnotherValue() {
        func isSame(at time: UInt64, until end: UInt64?) -> Bool {
            RestoreRule.isSame(
                [Self.version("v", dot: 2, at: time, until: end)], as: [Self.version("v", dot: 1, at: 7, until: 60_000)]
            )
        }
        #expect(isSame(at: 8, until: 60_900) && isSame(at: 7, until: 65_000))
        #expect(!isSame(at: 8, until: 65_000) && !isSame(at: 8, until: 55_000) && !isSame(at: 7, until: nil))
    }
}
