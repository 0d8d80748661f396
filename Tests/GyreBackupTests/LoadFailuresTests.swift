import GyreBase
import GyreClient
import GyreMessages
import NIOCore
import Testing

@testable import GyreBackup

@Suite("What a restore or an import could not write")
struct LoadFailuresTests {
    private static func name(_ bucket: String, _ key: String) throws -> ObjectName {
        try ObjectName(bucket: ByteBuffer(string: bucket), key: ByteBuffer(string: key))
    }

    @Test func aReadOnlyBucketIsNamedOnceAndOtherKeysOneByOne() throws {
        var failures = LoadFailures()
        for key in ["a", "b", "c"] {
            try failures.add(key: Self.name("away", key), GyreError(.readOnly(BucketHome("us"))))
            try failures.add(key: Self.name("here", key), GyreError(Failure.denied("no")))
        }
        #expect(failures.buckets.map { "\(String(buffer: $0.name)) \($0.keyCount)" } == ["away 3"])
        #expect(failures.keys.map { String(buffer: $0.name.key) } == ["a", "b", "c"])
        #expect(failures.keyCount == 6 && failures.unlistedCount == 0 && !failures.hasTemporary)
    }

    @Test func aClusterThatKeepsFailingEndsTheCommand() throws {
        var failures = LoadFailures()
        let name = try Self.name("b", "k")
        for _ in 1..<LoadFailures.temporaryMax { try failures.add(key: name, GyreError(Failure.timeout)) }
        #expect(failures.hasTemporary)
        #expect(throws: GyreError.self) { try failures.add(key: name, GyreError(Failure.timeout)) }
    }

    @Test func aClusterThatIsGoneEndsItAtOnce() throws {
        var failures = LoadFailures()
        let name = try Self.name("b", "k")
        #expect(throws: GyreError.self) { try failures.add(key: name, GyreError(.noNodeReachable, "refused")) }
    }
}
