import GyreBase
import GyreStorage
import NIOCore
import Testing

@testable import GyreLevelDB

@Suite("Long records in the cache")
struct LargeRecordsTests {
    private let cache = RecordCache(bytesMax: 1 << 20, largeBytesMax: 4 << 20)

    private func record(_ bytes: Int, _ name: ObjectName) -> ObjectRecord {
        let body = Sample.record(Sample.version(1, String(repeating: "v", count: bytes)))
        return ObjectRecord(body: body, digest: RecordDigest(of: body, name: name), versionCount: 1, hasExpiry: false)
    }

    /// Reads as the reader's thread does; whether the next read needs no disk.
    private func read(_ name: ObjectName, bytes: Int = 30_000) -> Bool {
        if case .missed(let ticket?) = self.cache.look(name, .record) {
            self.cache.add(name, self.record(bytes, name), ticket)
        }
        return self.has(name)
    }

    private func has(_ name: ObjectName) -> Bool { self.cache.outcome(name, .digest) != nil }

    @Test func everyKindOfWriteEndsOne() throws {
        let name = try Sample.name("key")
        #expect(self.read(name) && self.cache.record(name) != nil, "the writer knows what readers are shown")
        #expect(!self.cache.keep(name, self.record(40_000, name)) && !self.has(name))
        #expect(self.read(name), "the old one, while the commit is under way")
        self.cache.forget(name)
        #expect(!self.has(name))
        #expect(self.read(name))
        #expect(self.cache.keep(name, self.record(10, name)) && !self.has(name))
    }

    @Test func theyStayWithinTheLimitAndGoWhenNobodyReadsThem() throws {
        let names = try (0..<200).map { try Sample.name("key \($0)") }
        #expect(!self.read(names[0], bytes: 100_000), "too large a part of all")
        #expect(names.count { self.read($0) } == 127)
        for _ in 0..<LargeRecords.agesMost {
            #expect(self.has(names[0]))
            self.cache.age()
        }
        #expect(names.filter(self.has) == [names[0]])
        #expect(names.reversed().count { self.read($0) } == 127, "their room is free again")
    }
}
