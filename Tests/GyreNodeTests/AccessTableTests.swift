import GyreBase
import GyreCausality
import GyreMessages
import GyreNode
import NIOCore
import Testing

private func merged(_ a: AccessTable, _ b: AccessTable) -> AccessTable {
    var table = a
    table.merge(sorted: b.records)
    return table
}

@Suite struct AccessTables {
    @Test(arguments: UInt64(0)..<200)
    func mergeCommutativelyAssociativelyAndIdempotently(seed: UInt64) throws {
        var draw = RandomUsers(seed: seed)
        let (a, b, c) = (try draw.table(12), try draw.table(12), try draw.table(12))
        #expect(merged(a, b) == merged(b, a))
        #expect(merged(merged(a, b), c) == merged(a, merged(b, c)))
        #expect(merged(a, a) == a)
        #expect(merged(merged(a, b), b) == merged(a, b))
        #expect(merged(a, b).hash == merged(b, a).hash)
    }

    @Test(arguments: UInt64(0)..<50)
    func comeBackFromTheirDocument(seed: UInt64) throws {
        var draw = RandomUsers(seed: seed)
        let table = try draw.table(20)
        #expect(try AccessTable(document: table.document) == table)
        #expect(try AccessTable(document: nil) == AccessTable())
    }

    @Test func areNeverLessStrictThanTheirNodeWants() throws {
        let node = NodeID(rawValue: 0xA1)
        for least in AccessMode.allCases {
            var table = AccessTable(leastMode: least)
            #expect(table.mode == least)
            for (counter, mode) in AccessMode.allCases.enumerated() {
                table.merge(sorted: [.mode(AccessModeRecord(counter: UInt64(counter + 1), mode: mode, node: node))])
                #expect(table.mode == max(least, mode))
                #expect(try AccessTable(document: table.document, leastMode: .off).mode == mode)
            }
        }
    }

    @Test func refuseADocumentThatIsNone() throws {
        var draw = RandomUsers(seed: 1)
        let document = try draw.table(20).document
        for length in 0..<document.readableBytes {
            let part = document.getSlice(at: document.readerIndex, length: length)
            #expect(throws: AccessDocumentError.self) { try AccessTable(document: part) }
        }
        var longer = document
        longer.writeInteger(UInt8(0))
        #expect(throws: AccessDocumentError(reason: .trailing(bytes: 1))) { try AccessTable(document: longer) }
        // Whatever a damaged byte makes of it is refused, or a table that writes the same bytes again.
        for index in 0..<document.readableBytes {
            for bit in 0..<8 {
                var damaged = document
                let byte: UInt8 = try #require(damaged.getInteger(at: damaged.readerIndex + index))
                damaged.setInteger(byte ^ 1 << bit, at: damaged.readerIndex + index)
                guard let table = try? AccessTable(document: damaged) else { continue }
                #expect(table.document == damaged, "bit \(bit) of byte \(index)")
            }
        }
    }

    @Test func haveGoldenBytes() throws {
        let node = NodeID(rawValue: 0xA1)
        var rights = UserRights(isEnabled: true)
        _ = try rights.apply(.addSecret(.digest(ByteBuffer(repeating: 0xD1, count: 32))))
        _ = try rights.apply(
            .addSecret(
                .password(
                    logCost: 14, blockSize: 8, parallelism: 1, salt: ByteBuffer(repeating: 0x5A, count: 16),
                    hash: ByteBuffer(repeating: 0xD2, count: 32))))
        for text in ["list:*", "read:carts", "read,write:carts*"] {
            _ = try rights.apply(.grant(try #require(Grant(text: text))))
        }
        let version = UserVersion(
            taken: VersionVector([Dot(node: node, counter: 300)]), counter: 3, dot: Dot(node: node, counter: 301),
            rights: rights)
        var table = AccessTable()
        table.merge(sorted: [
            .mode(AccessModeRecord(counter: 2, mode: .on, node: node)),
            .user(UserRecord(name: try UserName("ada"), version: version)),
        ])
        let hex = table.document.readableBytesView.map { hexadecimal(UInt64($0)).suffix(2) }.joined()
        let digest = "01" + "20" + String(repeating: "d1", count: 32)
        let password =
            "02" + "0e0801" + "10" + String(repeating: "5a", count: 16) + "20" + String(repeating: "d2", count: 32)
        #expect(
            hex == "0102" + "00" + "02" + "03" + "00000000000000a1" + "03616461" + "01" + "01" + "00000000000000a1"
                + "ac02" + "03" + "00000000000000a1" + "ad02" + "01" + "02" + digest + password + "03" + "0401"
                + "0102056361727473" + "0303056361727473")
    }

    @Test func haveGoldenBytesWithRules() throws {
        let rules = UserRules(keys: [.init(ByteBuffer(string: "a*"), .read)], channels: [], commands: ["-del"])
        let rights = try #require(UserRights(isEnabled: true, secrets: [], grants: [], rules: rules))
        var table = AccessTable()
        table.merge(sorted: [
            .user(.new(try UserName("ada"), rights, as: Dot(node: NodeID(rawValue: 0xA1), counter: 7)))
        ])
        let hex = table.document.readableBytesView.map { hexadecimal(UInt64($0)).suffix(2) }.joined()
        #expect(
            hex == "0101" + "0361646101" + "000100000000000000a107" + "050000" + "020102612a" + "01" + "01042d64656c")
        #expect(try AccessTable(document: table.document).rights(of: UserName("ada")) == rights)
    }

    /// The example in docs/internals/storage-format.md.
    @Test func haveTheBytesThatAreDocumented() throws {
        let node = NodeID(rawValue: 0xA1)
        var rights = UserRights(isEnabled: true)
        _ = try rights.apply(.grant(try #require(Grant(text: "read:carts"))))
        var table = AccessTable()
        table.merge(sorted: [
            .mode(AccessModeRecord(counter: 2, mode: .on, node: node)),
            .user(.new(try UserName("ada"), rights, as: Dot(node: node, counter: 7))),
        ])
        let hex = table.document.readableBytesView.map { hexadecimal(UInt64($0)).suffix(2) }.joined()
        #expect(
            hex == "0102" + "000203" + "00000000000000a1" + "0361646101" + "0001" + "00000000000000a1" + "07" + "010001"
                + "01" + "02" + "056361727473")
    }
}

/// Several nodes change one user, and hear of each other now and then.
@Suite struct UserHistories {
    private struct Replica {
        var record: UserRecord?
        /// All changes that it has heard of.
        var heard: Set<Int> = []
    }

    private struct Change {
        let bucket: Int
        let gives: Bool
        let heard: Set<Int>
    }

    /// The naive twin knows for each change which ones were known where it was made: what was taken away stays away unless somebody who knew of
    /// that has given it again.
    @Test(arguments: UInt64(0)..<300)
    func neverBringBackWhatWasTakenAway(seed: UInt64) throws {
        var random = SeededRandom(seed: seed)
        let name = try UserName("ada")
        let buckets = try (0..<3).map { try bucketName("b\($0)") }
        var changes: [Change] = []
        var replicas = Array(repeating: Replica(), count: 4)
        var counters = [UInt64](repeating: 0, count: 4)
        for _ in 0..<40 {
            let index = Int(random.below(4))
            if random.chance(1, in: 3) {
                let other = replicas[Int(random.below(4))]
                guard let theirs = other.record else { continue }
                replicas[index].record = replicas[index].record?.merged(with: theirs) ?? theirs
                replicas[index].heard.formUnion(other.heard)
                continue
            }
            let bucket = Int(random.below(3))
            let gives = random.chance(1, in: 2)
            counters[index] += 1 + random.below(3)
            let dot = Dot(node: NodeID(rawValue: UInt64(index + 1)), counter: counters[index])
            let grant = Grant(.read, on: .bucket(buckets[bucket]))
            if let known = replicas[index].record {
                var rights = known.rights
                let takesAway = try rights.apply(gives ? .grant(grant) : .revoke(grant))
                #expect(takesAway == !gives)
                let next: UserRecord = try #require(known.changed(to: rights, as: dot, takesAway: takesAway))
                replicas[index].record = next
            } else {
                var rights = UserRights(isEnabled: true)
                guard gives else { continue }
                _ = try rights.apply(.grant(grant))
                replicas[index].record = .new(name, rights, as: dot)
            }
            changes.append(Change(bucket: bucket, gives: gives, heard: replicas[index].heard))
            replicas[index].heard.insert(changes.count - 1)
            // Where it was made, a change is in force at once.
            #expect(replicas[index].record?.rights.allows(.read, on: buckets[bucket].bytes) == gives)
        }
        let records = replicas.compactMap(\.record)
        guard let first = records.first else { return }
        let end = records.dropFirst().reduce(first) { $0.merged(with: $1) }
        let back = records.reversed().reduce(first) { $0.merged(with: $1) }
        #expect(end == back)
        for (number, change) in changes.enumerated() where !change.gives {
            let isGivenAgain = changes.contains { $0.gives && $0.bucket == change.bucket && $0.heard.contains(number) }
            guard !isGivenAgain else { continue }
            #expect(!end.rights.allows(.read, on: buckets[change.bucket].bytes), "change \(number) of seed \(seed)")
        }
    }

    @Test func aRevocationBeatsEverythingThatHadNotHeardOfIt() throws {
        let name = try UserName("ada")
        func dot(_ node: UInt64, _ counter: UInt64) -> Dot { Dot(node: NodeID(rawValue: node), counter: counter) }
        func after(_ record: UserRecord, _ dot: Dot, _ changes: UserChange...) throws -> UserRecord {
            var rights = record.rights
            var takesAway = false
            for change in changes { if try rights.apply(change) { takesAway = true } }
            return try #require(record.changed(to: rights, as: dot, takesAway: takesAway))
        }
        func grant(_ text: String) throws -> Grant { try #require(Grant(text: text)) }
        let start = try after(
            .new(name, UserRights(isEnabled: true), as: dot(1, 1)), dot(1, 2), .grant(try grant("read,write:a")),
            .grant(try grant("read:b")))
        let revoked = try after(start, dot(1, 3), .revoke(try grant("write:a")))
        var given = start
        for counter in 1...9 {
            given = try after(given, dot(2, UInt64(counter)), .grant(try grant("read:c\(counter)")))
        }
        #expect(revoked.merged(with: given) == revoked, "later changes that had not heard of it are lost")

        // Two that take away: what one has taken away the other does not bring back, however many changes came after.
        let other = try after(given, dot(2, 10), .revoke(try grant("read:b")), .grant(try grant("list:*")))
        let both = revoked.merged(with: other)
        #expect(both.versions.count == 2)
        #expect(both.grants.map(\.description) == ["read:a"])
        #expect(both == other.merged(with: revoked))

        // The next change makes one state of them, and gives again what it says.
        let next = try after(both, dot(3, 1), .grant(try grant("write:a")))
        #expect(next.versions.count == 1)
        #expect(both.merged(with: next) == next && start.merged(with: next) == next)
        #expect(next.grants.map(\.description) == ["read,write:a"])

        let removed = try after(start, dot(1, 4), .remove)
        #expect(removed.rights == .removed && removed.merged(with: given) == removed)
        #expect(try after(start, dot(1, 4), .disable).merged(with: given).isEnabled == false)
    }

    @Test func whoeverIsChangedByTooManyNodesAtOnceMayDoNothing() throws {
        let name = try UserName("ada")
        var rights = UserRights(isEnabled: true)
        _ = try rights.apply(.grant(Grant(.all, on: .all)))
        let first = Dot(node: NodeID(rawValue: 99), counter: 1)
        let start = UserRecord.new(name, rights, as: first)
        var record = start
        for node in 1...UInt64(UserRecord.versionsMax + 4) {
            #expect(record.isEnabled == (node <= UInt64(UserRecord.versionsMax)))
            let dot = Dot(node: NodeID(rawValue: node), counter: 1)
            record = record.merged(with: try #require(start.changed(to: rights, as: dot, takesAway: true)))
        }
        #expect(record.versions.count == UserRecord.versionsMax && record.rights == .removed)
        var bytes = ByteWriter()
        AccessRecord.user(record).encode(into: &bytes)
        var reader = ByteReader(bytes.finish())
        #expect(try AccessRecord(decoding: &reader) == .user(record))
    }
}
