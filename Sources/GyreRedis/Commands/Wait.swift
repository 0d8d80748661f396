import GyreBase
import GyreData
import GyreMessages
import NIOCore

/// `WAIT` and `WAITAOF`. A write is on W nodes before it is acknowledged, and further copies are not reported. These
/// commands therefore wait only for the client's earlier writes to finish.
enum Wait {
    static let commands: [Command] = [
        .client("wait", arity: 3, [.noScript, .feedsConsumers]) { arguments, client in
            _ = try arguments.integer(1)
            return try Self.countCopies(arguments, client) { .count(max(0, $0 - 1)) }
        },
        .client("waitaof", arity: 4, [.noScript, .feedsConsumers]) { arguments, client in
            guard (0...1).contains(try arguments.integer(1)) else {
                throw ReplyError("ERR value is out of range, value must between 0 and 1")
            }
            _ = try arguments.integer(2, atLeast: 0, or: "ERR value is out of range, must be positive")
            return try Self.countCopies(arguments, client) { copies in
                let synced = copies - client.service.sentinel.unsyncedCount
                return .array([.flag(synced > 0), .count(max(0, synced - 1))])
            }
        },
    ]

    /// Waits for the client's earlier writes, and then calls `reply` with the number of copies that each write is known
    /// to have.
    private static func countCopies(_ arguments: Arguments, _ client: Client, reply: @escaping (Int) -> Reply) throws
        -> Reply?
    {
        let timeout = try arguments.integer(
            arguments.count - 1, atLeast: .min, or: "ERR timeout is not an integer or out of range")
        guard timeout >= 0 else { throw ReplyError("ERR timeout is negative") }
        let (selected, number) = (client.state.bucket, client.written.beginWait())
        client.enter(KeyAccess(.publish, []), .other, bytes: arguments.keptBytes) { done in
            client.service.ask(.admin(.bucketList)) { response in
                guard case .buckets(let report) = response else { return done(Reply(Failure(response))) }
                done(reply(client.written.copies(forWait: number, by: report, selected: selected)))
            }
        }
        return nil
    }
}

/// The buckets and quorums of one connection's writes, from which `WAIT` derives its reply.
struct WrittenBuckets {
    /// Once this many buckets have been written, every bucket counts as written.
    private static let countMax = 32

    private var buckets: [ByteBuffer] = []
    /// The distinct write quorums that commands have specified with the option `W`.
    private var explicitWrites: [QuorumSize] = []
    /// The number of `WAIT` commands received.
    private(set) var waitsBegun = 0
    /// `WAIT` commands up to this number report no copies, because a write before them has an unknown outcome.
    private var doubtedUntil = 0

    mutating func note(_ bucket: ByteBuffer) {
        guard !self.buckets.contains(bucket), self.buckets.count < Self.countMax else { return }
        self.buckets.append(ByteBuffer(bytes: bucket.readableBytesView))
    }

    mutating func note(_ names: some Sequence<ObjectName>) { for name in names { self.note(name.bucket) } }

    /// Records the W of a finished write, if the command has specified one.
    mutating func note(writes: QuorumSize) {
        if writes != .standard, !self.explicitWrites.contains(writes) { self.explicitWrites.append(writes) }
    }

    /// Records a failed write, which was preceded by `waits` `WAIT` commands.
    mutating func note(failure: Reply, behindWaits waits: Int) {
        guard failure.code == "UNKNOWN" || failure.code == "TIMEOUT" else { return }
        self.doubtedUntil = max(self.doubtedUntil, waits + 1)
    }

    fileprivate mutating func beginWait() -> Int {
        self.waitsBegun += 1
        return self.waitsBegun
    }

    /// Returns how many copies each earlier write is known to have, which is the lowest W among the written buckets and
    /// `explicitWrites`. If nothing was written, the selected bucket is used.
    fileprivate func copies(forWait number: Int, by report: BucketReport, selected: ByteBuffer) -> Int {
        guard number > self.doubtedUntil else { return 0 }
        let sizes =
            self.buckets.count == Self.countMax
            ? report.buckets.map(\.properties.writes) + [.standard]
            : (self.buckets.isEmpty ? [selected] : self.buckets).map { bucket in
                report.buckets.first { $0.name.bytes == bucket }?.properties.writes ?? .standard
            }
        let least = (sizes + self.explicitWrites).map { size -> UInt8 in
            switch size {
            case .standard, .matching: report.writes
            case .one: 1
            case .quorum: report.replicas / 2 + 1
            case .all: report.replicas
            case .count(let count): min(count, report.replicas)
            }
        }
        return Int(least.min() ?? 0)
    }
}
