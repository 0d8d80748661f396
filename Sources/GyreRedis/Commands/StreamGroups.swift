import GyreBase
import GyreCausality
import GyreExecutor
import GyreMessages
import NIOCore

/// Consumer groups: `XGROUP`, and acknowledging and claiming entries.
enum StreamGroups {
    static let commands: [Command] = [
        Command(
            "xgroup", arity: -2, [.write, .denyOOM, .container], keys: .at(2...2),
            refine: { arguments, flags in
                if ["DESTROY", "DELCONSUMER", "SETID"].contains(arguments.keyword(1)) { flags.remove(.denyOOM) }
            }, handler: .data(Self.manage)),
        Command("xack", arity: -4, [.write, .fast]) { arguments, transaction in
            guard try transaction.key.stream().group(arguments[2]) != nil else { return .integer(0) }
            let ids = try arguments.from(3).map { try EntryID($0) }
            return .count(
                try transaction.changeStream { stream in ids.count { stream.acknowledge($0, in: arguments[2]) } })
        },
        Command("xclaim", arity: -6, [.write, .fast], run: Self.claim),
        Command("xautoclaim", arity: -6, [.write, .fast], run: Self.claimIdle),
    ]

    // MARK: - `XGROUP`

    @Sendable private static func manage(_ arguments: Arguments, _ transaction: inout Transaction) throws -> Reply {
        switch (arguments.keyword(1), arguments.count) {
        case ("CREATE", 5...8), ("SETID", 5), ("SETID", 7): return try Self.setCursor(arguments, &transaction)
        case ("DESTROY", 4):
            try Self.requireKey(transaction.key)
            guard try transaction.changeStream(0, { $0.destroy(arguments[3]) }) else { return .flag(false) }
            transaction.notify(.stream, "xgroup-destroy")
            return .flag(true)
        case ("CREATECONSUMER", 5), ("DELCONSUMER", 5):
            try Self.requireKey(transaction.key)
            let reader = try GroupReader(arguments, at: 3)
            let exists =
                try Self.stream(withGroup: arguments, &transaction.key).consumer(reader.consumer, in: reader.group)
                != nil
            guard exists == (arguments.keyword(1) == "DELCONSUMER") else { return .integer(0) }
            guard exists else {
                try reader.change(in: &transaction) { _, _ in false }
                return .integer(1)
            }
            let count = try transaction.changeStream { $0.remove(consumer: reader.consumer, from: reader.group) }
            transaction.notify(.stream, "xgroup-delconsumer")
            return .count(count)
        default: throw ReplyError.subcommand(arguments)
        }
    }

    private static func requireKey(_ key: KeyState) throws(ReplyError) {
        guard !key.exists else { return }
        throw ReplyError(
            "ERR The XGROUP subcommand requires the key to exist. Note that for CREATE you may want to use the MKSTREAM option"
                + " to create an empty stream automatically.")
    }

    /// Returns the stream for a subcommand that names a key and a group. Throws if the group does not exist.
    static func stream(withGroup arguments: Arguments, _ key: inout KeyState) throws -> StreamState {
        let stream = try key.stream()
        guard stream.group(arguments[3]) == nil else { return stream }
        throw ReplyError(
            "NOGROUP No such consumer group '\(arguments.shown(3, 256))' for key name '\(arguments.shown(2, 256))'")
    }

    private static func setCursor(_ arguments: Arguments, _ transaction: inout Transaction) throws -> Reply {
        let isNew = arguments.keyword(1) == "CREATE"
        var (makesStream, read, index) = (false, Int64(-1), 5)
        while let option = arguments.keyword(index) {
            switch option {
            case "MKSTREAM" where isNew: (makesStream, index) = (true, index + 1)
            case "ENTRIESREAD" where index + 1 < arguments.count:
                (read, index) = (try arguments.integer(index + 1), index + 2)
            default: throw ReplyError.subcommand(arguments)
            }
        }
        guard read >= -1 else { throw ReplyError("ERR value for ENTRIESREAD must be positive or -1") }
        if !makesStream { try Self.requireKey(transaction.key) }
        let stream = isNew ? try transaction.key.stream() : try Self.stream(withGroup: arguments, &transaction.key)
        let id =
            arguments.keyword(4) == "$"
            ? stream.header.lastID : isNew ? try EntryID(arguments[4]) : try EntryID(bound: arguments[4], isLow: true)
        guard !isNew || stream.group(arguments[3]) == nil else {
            throw ReplyError("BUSYGROUP Consumer Group name already exists")
        }
        let group = GroupCursor(
            name: try GroupReader.name(arguments[3]), lastID: id, entriesRead: UInt64(exactly: read))
        try transaction.changeStream { $0.set(group) }
        transaction.notify(.stream, isNew ? "xgroup-create" : "xgroup-setid")
        return .ok
    }

    // MARK: - Claiming

    /// Claims pending entries for `XCLAIM` and `XAUTOCLAIM`.
    private struct Claim {
        let reader: GroupReader
        let now: UInt64
        let idleLeast: Int64
        var deliveredAt: UInt64?
        var deliveries: UInt64?
        var showsFields = true
        private(set) var claimed: [Reply] = []
        private(set) var deleted: [Reply] = []

        init(_ arguments: Arguments, _ key: inout KeyState) throws {
            (self.reader, self.now) = (try GroupReader(arguments, at: 2), key.now)
            self.idleLeast = try arguments.integer(
                4, atLeast: .min, or: "ERR Invalid min-idle-time argument for \(arguments.name.uppercased())")
        }

        /// Whether `take` would claim or drop the entry.
        func concerns(_ pending: StreamValue.Pending, in stream: StreamState) -> Bool {
            !stream.contains(pending.id) || pending.idle(at: self.now) >= self.idleLeast
        }

        mutating func take(_ all: [StreamValue.Pending], in stream: inout StreamState) throws {
            let growth = all.reduce(0) { sum, one in
                sum
                    + (stream.pending(one.id, in: self.reader.group) == nil
                        ? self.reader.pendingBytes : self.reader.consumer.readableBytes - one.consumer.readableBytes)
            }
            guard growth <= max(0, stream.bytesMax - stream.bytes) else { throw GroupReader.noRoom }
            for var pending in all {
                guard stream.contains(pending.id) else {
                    stream.acknowledge(pending.id, in: self.reader.group)
                    self.deleted.append(.text(pending.id.text))
                    continue
                }
                (pending.consumer, pending.deliveredAt) = (
                    self.reader.consumer, min(self.deliveredAt ?? .max, self.now)
                )
                pending.deliveries = self.deliveries ?? pending.deliveries &+ (self.showsFields ? 1 : 0)
                stream.put(pending, in: self.reader.group)
                self.claimed.append(self.showsFields ? Reply(pending.id, of: stream) : .text(pending.id.text))
            }
        }
    }

    @Sendable private static func claim(_ arguments: Arguments, _ transaction: inout Transaction) throws -> Reply {
        var claim = try Claim(arguments, &transaction.key)
        let reader = claim.reader
        try reader.requireGroup(of: &transaction.key)
        var (ids, named, index) = ([EntryID](), Set<EntryID>(), 5)
        while index < arguments.count, let id = try? EntryID(arguments[index]) {
            if named.insert(id).inserted { ids.append(id) }
            index += 1
        }
        var (isForced, lastID) = (false, EntryID.zero)
        while let option = arguments.keyword(index) {
            let name = arguments.shown(index, 64)
            func number() throws -> UInt64? {
                defer { index += 1 }
                return UInt64(
                    exactly: try arguments.integer(
                        index, atLeast: .min, or: "ERR Invalid \(name.uppercased()) option argument for XCLAIM"))
            }
            index += 1
            switch (option, index < arguments.count) {
            case ("FORCE", _): isForced = true
            case ("JUSTID", _): claim.showsFields = false
            case ("IDLE", true): claim.deliveredAt = try number().map { claim.now &- $0 }
            case ("TIME", true): claim.deliveredAt = try number()
            case ("RETRYCOUNT", true): claim.deliveries = try number()
            case ("LASTID", true): (lastID, index) = (try EntryID(arguments[index]), index + 1)
            default: throw ReplyError("ERR Unrecognized XCLAIM option '\(name)'")
            }
        }
        try reader.change(in: &transaction) { stream, group in
            let all = ids.compactMap { id -> StreamValue.Pending? in
                if let pending = stream.pending(id, in: group.name) {
                    return claim.concerns(pending, in: stream) ? pending : nil
                }
                return isForced && stream.contains(id)
                    ? .init(id: id, consumer: reader.consumer, deliveredAt: 0, deliveries: 1) : nil
            }
            try claim.take(all, in: &stream)
            if lastID > group.lastID {
                var group = group
                group.lastID = lastID
                stream.put(group)
            }
            return !claim.claimed.isEmpty
        }
        return .array(claim.claimed)
    }

    @Sendable private static func claimIdle(_ arguments: Arguments, _ transaction: inout Transaction) throws -> Reply {
        var claim = try Claim(arguments, &transaction.key)
        let (reader, start) = (claim.reader, try EntryID(bound: arguments[5], isLow: true))
        var (most, index) = (100, 6)
        while let option = arguments.keyword(index) {
            switch option {
            case "JUSTID": (claim.showsFields, index) = (false, index + 1)
            case "COUNT" where index + 1 < arguments.count:
                (most, index) = (Int((try? arguments.integer(index + 1)) ?? 0), index + 2)
            default: throw ReplyError.syntax
            }
        }
        guard (1...Int.max / 16).contains(most) else { throw ReplyError("ERR COUNT must be > 0") }
        try reader.requireGroup(of: &transaction.key)
        var cursor = EntryID.zero
        try reader.change(in: &transaction) { stream, group in
            var looked = 0
            // As in Redis, one call examines at most ten times `COUNT` entries.
            let all = stream.pending(in: group.name, from: start).prefix(10 * most).first(most) { [stream] in
                looked += 1
                return claim.concerns($0, in: stream)
            }
            cursor = stream.pending(in: group.name, from: start).dropFirst(looked).first?.id ?? .zero
            try claim.take(all, in: &stream)
            return !claim.claimed.isEmpty
        }
        return .array([.text(cursor.text), .array(claim.claimed), .array(claim.deleted)])
    }
}

/// The consumer that a command acts for.
struct GroupReader {
    static let noRoom = ReplyError(
        limit:
            "TOOLARGE the stream is too large to record more pending entries; acknowledge some with XACK, "
            + "or trim the stream")
    /// The longest name of a group or consumer. It is limited because each pending entry stores both names.
    private static let nameBytesMax = 1_024
    /// A read that finds nothing updates the consumer's `seenAt` at most once in this many milliseconds, so that
    /// polling causes few fsyncs.
    private static let seenPause: UInt64 = 1_000

    let group: ByteBuffer
    let consumer: ByteBuffer

    /// Parses the group name at `index` and the consumer name after it.
    init(_ arguments: Arguments, at index: Int) throws(ReplyError) {
        (self.group, self.consumer) = (try Self.name(arguments[index]), try Self.name(arguments[index + 1]))
    }

    static func name(_ name: ByteBuffer) throws(ReplyError) -> ByteBuffer {
        guard name.readableBytes > Self.nameBytesMax else { return name }
        throw ReplyError(limit: "TOOLARGE a group or consumer name is limited to \(Self.nameBytesMax) bytes")
    }

    static func require(_ group: ByteBuffer, of key: inout KeyState, _ place: String = "") throws {
        guard try key.stream().group(group) == nil else { return }
        let shown = String(decoding: group.readableBytesView.prefix(Self.nameBytesMax), as: UTF8.self)
        throw ReplyError("NOGROUP No such key '\(String(buffer: key.name.key))' or consumer group '\(shown)'\(place)")
    }

    func requireGroup(of key: inout KeyState, _ place: String = "") throws {
        try Self.require(self.group, of: &key, place)
    }

    /// An upper bound of the size of one pending entry of this consumer.
    var pendingBytes: Int { 64 + self.group.readableBytes + self.consumer.readableBytes }

    /// Returns how many more pending entries fit into the stream. 64 KiB are kept for the consumer and the header.
    func room(in stream: StreamState) -> Int {
        max(0, (stream.bytesMax - stream.bytes - (64 << 10)) / self.pendingBytes)
    }

    /// Changes a stream that has the group, and records the consumer's activity. `body` returns whether the consumer
    /// received entries. If it throws, it must do so before changing anything.
    func change(
        _ key: Int = 0, in transaction: inout Transaction, _ body: (inout StreamState, GroupCursor) throws -> Bool
    ) throws {
        let now = transaction.key.now
        let isNew = try transaction.changeStream(key) { stream in
            Result {
                guard let group = stream.group(self.group) else { return false }
                let (known, isActive) = (stream.consumer(self.consumer, in: self.group), try body(&stream, group))
                if isActive || known.map({ now - min(now, $0.seenAt) >= Self.seenPause }) ?? true {
                    stream.put(
                        StreamValue.Consumer(
                            name: self.consumer, seenAt: now, activeAt: isActive ? now : known?.activeAt),
                        in: self.group)
                }
                return known == nil
            }
        }.get()
        if isNew { transaction.notify(.stream, "xgroup-createconsumer", key: key) }
    }
}

extension StreamValue.Pending {
    func idle(at now: UInt64) -> UInt64 { now - min(now, self.deliveredAt) }
}
