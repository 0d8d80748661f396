import GyreBase
import GyreCausality
import GyreExecutor
import GyreRedis
import NIOCore
import Testing

/// What real servers write and load is tested against them, in `Tests/integration/transfer`.
@Suite("RDB and imports")
struct RDBTests {
    private static func values() -> [RedisValue] {
        let words = ["1", "-2.5", "inf"].map { ByteBuffer(string: $0) }
        var (list, set, sorted) = (Collection(.list), Collection(.set), Collection(.sorted))
        var (hash, members, stream) = (Collection(.hash), Collection(.stream), StreamValue())
        list.push(words, isFront: false) { 0 }
        for word in words {
            set.put(word)
            sorted.put(word, word)
            hash.put(word, word, until: word == words[0] ? 9_000 : nil)
        }
        let id = EntryID(milliseconds: 5, sequence: 300)
        stream.entries = [.init(id: id, fields: words + words)]
        stream.groups = [
            .init(
                name: words[0], lastID: id, pending: [.init(id: id, consumer: words[1], deliveredAt: 7, deliveries: 2)])
        ]
        stream.fill(&members)
        return [.string(words[1])] + [list, set, sorted, hash, members].map(RedisValue.collection)
    }

    private static func mutated(_ original: ByteBuffer, _ random: inout SeededRandom) -> ByteBuffer {
        var bytes = Array(original.readableBytesView)
        for _ in 0...random.below(3) where !bytes.isEmpty {
            let place = Int(random.below(UInt64(bytes.count)))
            switch random.below(5) {
            case 0: bytes.remove(at: place)
            case 1: bytes.replaceSubrange(place...place, with: [0x81] + [UInt8](repeating: 0xFF, count: 8))
            case 2: bytes.insert(contentsOf: "922337203685477580".utf8, at: place)
            case 3: bytes[place] &+= 1
            default: bytes[place] = UInt8(random.below(256))
            }
        }
        return ByteBuffer(bytes: bytes)
    }

    private static func payloads(in file: ByteBuffer, pieceBytes: Int) throws -> [ByteBuffer?] {
        var (rest, found) = (file, [ByteBuffer?]())
        var reader = try RDBFileReader { rest.readSlice(length: min(pieceBytes, rest.readableBytes)) ?? ByteBuffer() }
        while let item = try reader.next() {
            if case .entry(let entry) = item { found.append((try? entry.value.get())?.payload(at: 0)) }
        }
        return found
    }

    @Test func eachValueHasTheOldestVersionThatHoldsIt() {
        #expect(CRC64(ByteBuffer(string: "123456789")).value == 0xE9C6_D914_C4B8_D9CA)
        let versions = { (now: UInt64) in Self.values().map { $0.payload(at: now).readableBytesView.suffix(10).first } }
        #expect(versions(0) == [6, 6, 6, 8, 12, 9])
        #expect(versions(9_000) == [6, 6, 6, 8, 6, 9])
    }

    @Test(arguments: [RDBVersion.fieldExpiry, RDBVersion.valkey])
    func aFileIsReadInAnyPiecesAndRefusedWithAnyDamage(version: Int) throws {
        var encoder = RDBEncoder(for: version)
        encoder.select(3)
        for value in Self.values() { encoder.add(ByteBuffer(string: "key"), value, expiry: 1 << 41, at: 0) }
        encoder.end()
        var file = encoder.header
        file.writeImmutableBuffer(encoder.bytes)
        file.writeInteger(CRC64(file).value, endianness: .little)
        for size in [1, 7, 4_096] {
            #expect(try Self.payloads(in: file, pieceBytes: size) == Self.values().map { $0.payload(at: 0) })
        }
        var random = SeededRandom(seed: UInt64(version))
        let cut = (0..<file.readableBytes).compactMap { file.getSlice(at: 0, length: $0) }
        for damaged in cut + (0..<1_000).map({ _ in Self.mutated(file, &random) }) where damaged != file {
            #expect(throws: RDBError.self) { try Self.payloads(in: damaged, pieceBytes: 64) }
        }
    }

    @Test func repliesAreTheSameHoweverTheyAreCut() {
        func replies(_ bytes: ByteBuffer, pieceBytes: Int) -> [Reply]? {
            var (parser, rest, all) = (ReplyParser(), bytes, [Reply]())
            while let piece = rest.readSlice(length: max(1, min(pieceBytes, rest.readableBytes))) {
                parser.append(piece)
                do { while let reply = try parser.next() { all.append(reply) } } catch { return nil }
            }
            return all
        }
        let bytes = ByteBuffer(string: "\n+OK\r\n*2\r\n$1\r\n0\r\n*2\r\n$2\r\n\r\n\r\n*0\r\n:-2\r\n$-1\r\n-ERR no\r\n")
        let page = Reply.array([.text("0"), .array([.text("\r\n"), .array([])])])
        #expect(replies(bytes, pieceBytes: 1) == [.text("OK"), page, .integer(-2), .null, .error("ERR no")])
        var random = SeededRandom(seed: 1)
        for _ in 0..<2_000 {
            let damaged = Self.mutated(bytes, &random)
            #expect(replies(damaged, pieceBytes: 3) == replies(damaged, pieceBytes: 4_096))
        }
    }

    @Test(arguments: [
        ("INCR a | MULTI | MSET b 1 a 2 | EXEC | PING", "0a 0b"), ("SELECT 2 | MOVE a 3", "2a 23 3a 33"),
        ("NEWCOMMAND a b", "0a 0b"), ("SORT a STORE b | BITOP NOT c a | XGROUP DESTROY d g", "0a 0b 0c 0d"),
        ("DEL a | SWAPDB 0 1 | DEL b", "all"), ("MOVE | COPY | SELECT", ""), ("SELECT | DEL a", "all"),
    ])
    func aReplicationStreamNamesTheKeysThatMayHaveChanged(commands: String, keys: String) throws {
        let bytes = ByteBuffer(string: commands.replacing(" | ", with: "\r\n") + "\r\n*1")
        var changes = ChangedKeys(offset: 100, database: 0)
        try changes.append(bytes)
        let round = changes.take()
        let named = round.keys?.map { "\($0.database)\(String(buffer: $0.key))" } ?? ["all"]
        #expect(named.joined(separator: " ") == keys)
        #expect(round.offset == Int64(98 + bytes.readableBytes))
        #expect(changes.take().keys == [])
    }

    /// Source, cluster and what was copied; `-` is nothing, and `e` a value that has expired since.
    @Test(arguments: [
        ("aa-", ImportRule.Verdict.equal), ("a--", .outdated), ("ab-", .conflict), ("-a-", .onlyHere),
        ("baa", .outdated), ("-aa", .outdated), ("aba", .changedHere), ("a-a", .changedHere), ("bca", .conflict),
        ("-ba", .conflict), ("b-a", .conflict), ("a-e", .outdated), ("-ae", .changedHere),
    ])
    func anImportReplacesOnlyWhatItHasCopied(sides: String, verdict: ImportRule.Verdict) {
        let prints = sides.map { (side: Character) -> Fingerprint? in
            Fingerprint(
                side == "-" ? nil : .string(ByteBuffer(string: "\(side)")), expiry: side == "e" ? 5 : nil, at: 0)
        }
        #expect(
            ImportRule().verdict(source: prints[0], cluster: prints[1], copied: prints[2], isOwn: false, at: 9)
                == verdict)
    }
}
