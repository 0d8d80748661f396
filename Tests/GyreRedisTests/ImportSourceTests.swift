import GyreRedis
import NIOCore
import Testing

/// The same rules meet real servers in `Tests/integration/transfer`.
@Suite("Whether the source of an import is complete and current")
struct ImportSourceTests {
    private static let primary = "run_id:r master_replid:a master_replid2:000 master_repl_offset:10"
    private static let replica = primary + " master_link_status:up master_last_io_seconds_ago:0"

    /// A later field replaces an earlier one of the same name.
    private static func status(_ fields: String, nodes: String? = nil, state: String = "ok") throws -> SourceStatus {
        let info = fields + (nodes == nil ? "" : " cluster_enabled:1")
        var status = SourceStatus(info: "# Server\r\n" + info.replacing(" ", with: "\r\n"))
        if let nodes { status.add(clusterInfo: "cluster_state:\(state)\r\n", shard: try #require(Self.shard(nodes))) }
        return status
    }

    /// The slots of this node, or after `of` those of its primary.
    private static func shard(_ slots: String) -> ClusterShard? {
        let other = "z :3@4 primary - 0 0 3 connected 16000-16383\n"
        guard slots.hasPrefix("of") else {
            return ClusterShard(nodes: other + "x :1@2 myself,primary - 0 0 1 connected \(slots)\n")
        }
        return ClusterShard(
            nodes: other
                + "x :1@2 myself,replica y 0 0 1 connected\ny :5@6 primary - 0 0 2 connected\(slots.dropFirst(2))\n"
        )
    }

    /// A file without keys. A name that is a number selects that database, and `slot` is Redis's slot information.
    private static func file(_ items: String, tail: String = "") -> ByteBuffer {
        var bytes = ByteBuffer(string: "REDIS0009")
        for item in items.split(separator: " ") {
            if let database = UInt8(item) {
                bytes.writeBytes([254, database])
            } else if item == "slot" {
                bytes.writeBytes([244, 1, 1, 0])
            } else {
                bytes.writeInteger(UInt8(250))
                for text in item.split(separator: "=") { bytes.writeBytes([UInt8(text.utf8.count)] + Array(text.utf8)) }
            }
        }
        bytes.writeInteger(UInt8(255))
        bytes.writeInteger(CRC64(bytes).value, endianness: .little)
        bytes.writeString(tail)
        return bytes
    }

    private static func origin(of file: ByteBuffer) throws -> RDBOrigin {
        var rest = file
        var reader = try RDBFileReader { rest.readSlice(length: min(7, rest.readableBytes)) ?? ByteBuffer() }
        while try reader.next() != nil {}
        return reader.origin
    }

    private static func changedKeys(_ commands: String, database: Int?, only: Int? = nil) throws -> [String]? {
        var changes = ChangedKeys(offset: 0, database: database, scope: SourceScope(database: only))
        try changes.append(ByteBuffer(string: commands.replacing(" | ", with: "\r\n") + "\r\n"))
        return changes.take().keys?.map { "\($0.database)\(String(buffer: $0.key))" }
    }

    @Test func aServerWithIncompleteDataIsNotRead() throws {
        #expect(try Self.status(Self.primary).obstacle == nil)
        #expect(try Self.status(Self.replica, nodes: "of 0-99").obstacle == nil)
        #expect(try Self.status(Self.primary + " loading:1").obstacle == .loading)
        #expect(try Self.status(Self.replica + " async_loading:1").obstacle == .loading)
        #expect(try Self.status(Self.replica + " master_link_status:down").obstacle == .primaryLost)
        #expect(try Self.status(Self.primary, nodes: "0-99", state: "fail").obstacle == .clusterDown)
        #expect(try Self.status(Self.replica, nodes: "of").obstacle == .noSlots)
        #expect(try Self.status(Self.primary, nodes: "0-99 [7->-z]").obstacle == .slotsMigrating)
        #expect(try Self.status(Self.primary, nodes: "0-99 [16000-<-z]").obstacle == .slotsMigrating)
    }

    @Test func aServerIsFollowedOnlyWhileItsDataIsContinuous() throws {
        func change(_ earlier: String, _ later: String) throws -> SourceStatus.Discontinuity? {
            try Self.status(later).discontinuity(since: try Self.status(earlier))
        }
        #expect(try change(Self.primary, Self.primary + " run_id:s loading:1") == .restarted)
        #expect(try change(Self.primary, Self.primary + " master_replid:b") == nil)
        #expect(try change(Self.primary, Self.replica + " master_replid:b master_replid2:a") == nil)
        #expect(try change(Self.primary, Self.replica + " master_replid:b") == .dataReplaced)
        #expect(try change(Self.primary, Self.primary + " master_replid:c master_replid2:b") == .dataReplaced)
        #expect(try change(Self.replica, Self.replica + " master_replid:b") == .dataReplaced)
        #expect(try change(Self.replica, Self.primary + " master_replid:b master_replid2:a") == .promoted)
    }

    @Test func aShardMayFailOverButNotChangeItsSlots() throws {
        let primary = try Self.status(Self.primary, nodes: "0-99")
        let demoted = try Self.status(Self.replica + " master_replid:b master_replid2:a", nodes: "of 0-99")
        let promoted = try Self.status(Self.primary + " master_replid:c master_replid2:b", nodes: "0-99")
        #expect(demoted.discontinuity(since: primary) == nil)
        #expect(promoted.discontinuity(since: demoted) == nil)
        for slots in ["0-98", "0-100", "0-98 100", "0-99 [7->-z]"] {
            #expect(try Self.status(Self.primary, nodes: slots).discontinuity(since: primary) == .slotsChanged)
        }
    }

    @Test(arguments: [
        ("", false), (" master_repl_offset:24", true), (" master_repl_offset:24 master_last_io_seconds_ago:5", false),
        (" master_repl_offset:24 master_link_status:down", false),
    ])
    func aReplicaIsCurrentOnlyWhenItHasJustHeardFromItsPrimary(fields: String, isCurrent: Bool) throws {
        let earlier = try Self.status(Self.replica)
        #expect(try Self.status(Self.replica + fields).isCurrent(after: earlier) == isCurrent)
    }

    @Test func writesAreNoticedAcrossASave() throws {
        let earlier = try Self.status("rdb_changes_since_last_save:0 rdb_saves:1")
        #expect(earlier.hasChanged(since: earlier) == false)
        #expect(try Self.status("rdb_changes_since_last_save:1 rdb_saves:1").hasChanged(since: earlier) == true)
        #expect(try Self.status("rdb_changes_since_last_save:0 rdb_saves:2").hasChanged(since: earlier) == true)
        #expect(try Self.status(Self.primary).hasChanged(since: earlier) == nil)
    }

    /// The slots are those that `CLUSTER KEYSLOT` replies.
    @Test(arguments: [
        ("123456789", 12_739), ("a", 15_495), ("x{a}{b}", 15_495), ("}{a}", 15_495), ("{}{a}", 13_650), ("{a", 10_276),
        ("", 0),
    ])
    func aKeyHasTheSlotThatRedisGivesIt(key: String, slot: Int) throws {
        #expect(ClusterShard.slot(of: ByteBuffer(string: key)) == slot)
        #expect(try #require(Self.shard("of \(slot)")).serves(ByteBuffer(string: key)))
        #expect(try !#require(Self.shard("\(slot + 1)-15999")).serves(ByteBuffer(string: key)))
    }

    @Test(arguments: ["9-1", "0-16384", "x", "-"])
    func malformedSlotsAreRefused(slots: String) { #expect(Self.shard(slots) == nil) }

    @Test(arguments: [
        ("redis-ver=7.0.15 0", false), ("redis-ver=7.0.15 0 1", true), ("redis-ver=7.4.0 0", true),
        ("redis-ver=10.0.0 0", true), ("redis-ver=8.8.0 0 slot", false), ("valkey-ver=7.2.5 0", false),
        ("valkey-ver=8.0.1 0", true), ("valkey-ver=9.1.0 1 slot-info=1,1,0", false), ("0", true),
    ])
    func aFileMustProveThatItIsNotOneShard(items: String, isWhole: Bool) throws {
        #expect(try Self.origin(of: Self.file(items)).hasWholeDatabases == isWhole)
    }

    @Test(arguments: ["aof-base", "aof-preamble"])
    func theBaseOfAnAppendOnlyFileIsRefused(property: String) {
        #expect(throws: RDBError.self) { try Self.origin(of: Self.file("\(property)=1")) }
        #expect(throws: Never.self) { try Self.origin(of: Self.file("\(property)=0")) }
    }

    @Test func onlyAnEndMarkMayFollowAFile() {
        let mark = String(repeating: "0f", count: 20)
        #expect(throws: Never.self) { try Self.origin(of: Self.file("0", tail: mark)) }
        for tail in [String(mark.dropLast()), mark + "0", "*" + String(mark.dropLast())] {
            #expect(throws: RDBError.self) { try Self.origin(of: Self.file("0", tail: tail)) }
        }
    }

    @Test func aStreamStartsInTheDatabaseThatItsSnapshotNames() throws {
        let head = ByteBuffer(
            Self.file("redis-ver=7.0.15 repl-stream-db=3 repl-id=abcdef").readableBytesView.dropLast(12))
        #expect(RDBOrigin(head: head).streamDatabase == 3)
        #expect(try Self.changedKeys("DEL a | SELECT 1 | DEL b", database: 3) == ["3a", "1b"])
        #expect(try Self.changedKeys("DEL a", database: nil) == nil)
        #expect(try Self.changedKeys("PING | SELECT 1 | DEL b", database: nil) == ["1b"])
        #expect(try Self.changedKeys("DEL a | SELECT 1 | DEL b", database: 3, only: 1) == ["1b"])
    }

    @Test func aKeyThatIsTooLongIsNoticed() throws {
        let long = String(repeating: "k", count: 5_000)
        #expect(try Self.changedKeys("SET \(long) 1 | NEWCOMMAND a \(long)x", database: 0) == ["0\(long)", "0a"])
    }
}
