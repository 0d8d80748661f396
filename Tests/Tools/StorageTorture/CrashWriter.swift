import Glibc
import GyreBase
import GyreCausality
import GyreLevelDB
import GyreStorage
import NIOCore
import Synchronization

/// Writes records first, first + 1, … and a lease every hundred, in batches of changing size. Prints `put N` and
/// `lease N` when the store has acknowledged them. Ends only by a signal or a failure.
///
/// It also replaces one journal again and again by long writes, and prints `journal N` for each.
enum CrashWriter {
    /// Marks the tags of the writes to the journal.
    private static let journalFlag: UInt64 = 1 << 62

    static func run(directory: String, first: UInt64) throws {
        var options = LevelDBOptions()
        // Half of the records lie in files of their own.
        options.storeBytesMax = 1_500
        options.shortBytesMax = 2 * StorageRequest.largeBytes
        let data = try DataDirectory(path: directory, cluster: "torture", name: "t", options: options)
        let acknowledged = Atomic<UInt64>(0)
        let threads = try StorageThreads(
            data.engine,
            onReplies: { replies in
                var lines = ""
                for reply in replies {
                    switch reply.outcome {
                    case .leased(let ceiling): lines += "lease \(ceiling)\n"
                    case .updated where reply.tag.rawValue >= Self.journalFlag:
                        lines += "journal \(reply.tag.rawValue - Self.journalFlag)\n"
                    case .updated: lines += "put \(reply.tag.rawValue)\n"
                    default: lines += "unexpected \(reply.outcome)\n"
                    }
                }
                self.say(lines)
                acknowledged.wrappingAdd(UInt64(replies.count), ordering: .relaxed)
            },
            onFailure: { failure in
                self.say("failure \(failure)\n")
                exit(74)
            })
        var random = SeededRandom(seed: first)
        var next = first
        var submitted: UInt64 = 0
        while true {
            var batch: [StorageRequest] = []
            for _ in 0...random.below(40) {
                next += 1
                // Some are so large that another thread prepares them.
                let bytes = Int(random.below(3_000)) + (next % 16 == 0 ? StorageRequest.largeBytes : 0)
                let value = ByteBuffer(repeating: UInt8(truncatingIfNeeded: next), count: bytes)
                let version = Objects.version(next, node: data.identity.node, value: value)
                let update = Update.put(version, seen: .overwrite, ifAbsent: false)
                batch.append(.update(StorageTag(rawValue: next), try Objects.name(next), update))
                if next % 20 == 0 { batch.append(try self.journal(next, node: data.identity.node)) }
                if next % 100 == 0 { batch.append(.lease(StorageTag(rawValue: next), ceiling: next + 1_000)) }
            }
            submitted += UInt64(batch.count)
            guard threads.submit(batch) == .queued else { throw StorageFailure("not queued") }
            while submitted &- acknowledged.load(ordering: .relaxed) > 200 { usleep(200) }
        }
    }

    /// Replaces the journal, which is the object number 0. Its length varies, so runs that stay behind would corrupt it.
    private static func journal(_ number: UInt64, node: NodeID) throws -> StorageRequest {
        let value = ByteBuffer(repeating: UInt8(truncatingIfNeeded: number), count: 70_000 + Int(number % 7) * 5_000)
        let version = Version(
            dot: Dot(node: node, counter: number), time: HybridTime(rawValue: number), expiry: nil,
            metadata: VersionMetadata.none.appending(to: .start), value: value)
        let update = Update.put(version, seen: .overwrite, ifAbsent: false)
        return .update(StorageTag(rawValue: Self.journalFlag + number), try Objects.name(0), update)
    }

    /// Unbuffered, so that a killed process has said all that it acknowledged or less.
    private static func say(_ text: String) {
        _ = text.withCString { write(1, $0, strlen($0)) }
    }
}
