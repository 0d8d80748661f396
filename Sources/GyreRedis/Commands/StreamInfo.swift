import GyreCausality
import GyreExecutor
import NIOCore

/// `XPENDING` and `XINFO`, which describe a stream and its groups.
enum StreamInfo {
    static let commands: [Command] = [
        Command("xpending", arity: -3, .readOnly, run: Self.pending),
        Command("xinfo", arity: -2, [.readOnly, .container], keys: .at(2...2), run: Self.info),
    ]

    private typealias Fields = [(String, Reply)]

    private static func map(_ fields: Fields) -> Reply { .map(fields.map { (.text($0), $1) }) }

    /// The consumers of a group, each with its pending entries.
    private static func consumers(of group: ByteBuffer, in stream: StreamState) -> [(
        StreamValue.Consumer, [StreamValue.Pending]
    )] {
        let pending = Dictionary(grouping: stream.pending(in: group), by: \.consumer)
        return stream.consumers(of: group).map { ($0, pending[$0.name] ?? []) }
    }

    @Sendable private static func pending(_ arguments: Arguments, _ transaction: inout Transaction) throws -> Reply {
        let (group, now) = (arguments[2], transaction.key.now)
        guard arguments.count > 3 else {
            try GroupReader.require(group, of: &transaction.key)
            let stream = try transaction.key.stream()
            let all = stream.pending(in: group)
            guard let first = all.first, let last = all.last else {
                return .array([.integer(0), .null, .null, .nullArray])
            }
            let counts = Self.consumers(of: group, in: stream).filter { !$1.isEmpty }
                .map { Reply.array([.bulk($0.name), .text(String($1.count))]) }
            return .array([.count(all.count), .text(first.id.text), .text(last.id.text), .array(counts)])
        }
        let index = arguments.keyword(3) == "IDLE" ? 5 : 3
        guard (3...4).contains(arguments.count - index) else { throw ReplyError.syntax }
        let (idleLeast, most) = (index == 5 ? try arguments.integer(4) : 0, Int(try arguments.integer(index + 2)))
        let low = try EntryID(bound: arguments[index], isLow: true)
        let high = try EntryID(bound: arguments[index + 1], isLow: false)
        let consumer = arguments.from(index + 3).first
        try GroupReader.require(group, of: &transaction.key)
        let found = try transaction.key.stream().pending(in: group, from: low).prefix { $0.id <= high }
            .first(most) { $0.idle(at: now) >= idleLeast && $0.consumer == consumer ?? $0.consumer }
        return .array(
            found.map {
                .array([.text($0.id.text), .bulk($0.consumer), .count($0.idle(at: now)), .count($0.deliveries)])
            })
    }

    @Sendable private static func info(_ arguments: Arguments, _ transaction: inout Transaction) throws -> Reply {
        guard arguments.count > 2 else { throw ReplyError.subcommand(arguments) }
        guard transaction.key.exists else { throw ReplyError.noSuchKey }
        let (stream, now) = (try transaction.key.stream().reconciled, transaction.key.now)
        switch (arguments.keyword(1), arguments.count) {
        case ("GROUPS", 3):
            return .array(
                stream.groups.map { group in
                    let counts: Fields = [
                        ("name", .bulk(group.name)), ("consumers", .count(stream.consumers(of: group.name).count)),
                        ("pending", .count(stream.pending(in: group.name).count)),
                    ]
                    return Self.map(counts + Self.progress(of: group, in: stream))
                })
        case ("CONSUMERS", 4):
            let all = Self.consumers(
                of: arguments[3], in: try StreamGroups.stream(withGroup: arguments, &transaction.key))
            func since(_ time: UInt64?) -> Reply { time.map { .count(now - min(now, $0)) } ?? .integer(-1) }
            return .array(
                all.map { consumer, pending in
                    Self.map([
                        ("name", .bulk(consumer.name)), ("pending", .count(pending.count)),
                        ("idle", since(consumer.seenAt)),
                        ("inactive", since(consumer.activeAt)),
                    ])
                })
        case ("STREAM", 3):
            let ends = [0, stream.count - 1].map { stream.count > 0 ? Reply(stream[$0]) : .null }
            let rest: Fields = [
                ("groups", .count(stream.groups.count)), ("first-entry", ends[0]), ("last-entry", ends[1]),
            ]
            return Self.map(Self.summary(of: stream) + rest)
        case ("STREAM", 4) where arguments.keyword(3) == "FULL": return Self.full(stream, most: 10)
        case ("STREAM", 6) where arguments.keyword(3) == "FULL" && arguments.keyword(4) == "COUNT":
            let most = Int(try arguments.integer(5))
            return Self.full(stream, most: most < 0 ? 10 : most == 0 ? .max : most)
        default: throw ReplyError.subcommand(arguments)
        }
    }

    /// Returns the general fields of `XINFO STREAM`. Gyre has no radix tree, but clients expect its two fields.
    private static func summary(of stream: StreamState) -> Fields {
        [
            ("length", .count(stream.count)), ("radix-tree-keys", .count(min(1, stream.count))),
            ("radix-tree-nodes", .count(min(1, stream.count) + 1)),
            ("last-generated-id", .text(stream.header.lastID.text)),
            ("max-deleted-entry-id", .text(stream.header.maxDeletedID.text)),
            ("entries-added", .count(stream.header.entriesAdded)),
            ("recorded-first-entry-id", .text((stream.count > 0 ? stream.id(at: 0) : .zero).text)),
        ]
    }

    private static func progress(of group: GroupCursor, in stream: StreamState) -> Fields {
        [
            ("last-delivered-id", .text(group.lastID.text)),
            ("entries-read", group.entriesRead.map { .count($0) } ?? .null),
            ("lag", stream.lag(of: group).map { .count($0) } ?? .null),
        ]
    }

    private static func full(_ stream: StreamState, most: Int) -> Reply {
        func list(_ all: some Swift.Collection<StreamValue.Pending>, namesConsumer: Bool) -> Fields {
            let shown = all.prefix(most).map { one in
                let name: [Reply] = namesConsumer ? [.bulk(one.consumer)] : []
                return Reply.array([.text(one.id.text)] + name + [.count(one.deliveredAt), .count(one.deliveries)])
            }
            return [("pel-count", .count(all.count)), ("pending", .array(shown))]
        }
        let groups = stream.groups.map { group in
            let consumers = Self.consumers(of: group.name, in: stream).map { consumer, pending in
                let times: Fields = [
                    ("name", .bulk(consumer.name)), ("seen-time", .count(consumer.seenAt)),
                    ("active-time", consumer.activeAt.map { .count($0) } ?? .integer(-1)),
                ]
                return Self.map(times + list(pending, namesConsumer: false))
            }
            var fields: Fields = [("name", .bulk(group.name))] + Self.progress(of: group, in: stream)
            fields += list(stream.pending(in: group.name), namesConsumer: true) + [("consumers", .array(consumers))]
            return Self.map(fields)
        }
        let entries = (0..<stream.count).prefix(most).map { Reply(stream[$0]) }
        return Self.map(Self.summary(of: stream) + [("entries", .array(entries)), ("groups", .array(groups))])
    }
}
