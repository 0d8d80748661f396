import Glibc
import GyreBase
import GyreCausality
import GyreLevelDB
import GyreStorage
import NIOCore
import Synchronization

/// How soon the disk is small again after everything was deleted and collected, and what a client that writes meanwhile sees of it.
enum Space {
    static func run(directory: String, mebibytes: Int) throws {
        for valueBytes in [100_000, 100] {
            let path = directory + "/space-\(valueBytes)"
            let options = LevelDBOptions()
            let engine = try LevelDBEngine(path: path, owner: Objects.node, options: options)
            try Run(engine).run(count: UInt64((mebibytes << 20) / valueBytes), valueBytes: valueBytes)
        }
    }

    /// One store; its replies come to a queue that this thread looks at.
    private final class Run: Sendable {
        private let engine: LevelDBEngine
        private let replies = Mutex<[StorageReply]>([])

        init(_ engine: LevelDBEngine) { self.engine = engine }

        private func ask(_ requests: [StorageRequest], _ threads: StorageThreads) -> [StorageReply] {
            var rest = requests[...]
            var answers: [StorageReply] = []
            while answers.count < requests.count {
                rest = rest.dropFirst(threads.submit(Array(rest)).taken(of: rest.count))
                usleep(20)
                answers += self.replies.withLock { replies in
                    let taken = replies
                    replies = []
                    return taken
                }
            }
            return answers
        }

        func run(count: UInt64, valueBytes: Int) throws {
            let threads = try StorageThreads(
                self.engine, onReplies: { group in self.replies.withLock { $0 += group } },
                onFailure: { failure in
                    print("\(failure)")
                    exit(74)
                })
            let value = ByteBuffer(repeating: 7, count: valueBytes)
            let began = Objects.seconds
            let batch = UInt64(max(1, (4 << 20) / (valueBytes + 1_000)))
            for start in stride(from: 1, through: count, by: Int(batch)) {
                let requests = try (start...min(count, start + batch - 1)).map { number in
                    StorageRequest.update(
                        StorageTag(rawValue: number), try Objects.name(number),
                        .put(Objects.version(number, value: value), seen: .blind, ifAbsent: false))
                }
                _ = self.ask(requests, threads)
            }
            print("\(count) values of \(valueBytes) bytes in \(Int(Objects.seconds - began)) s: \(self.size)")
            sleep(2)
            try self.probe("before", threads) { Objects.seconds > $0 + 5 }
            for start in stride(from: 1, through: count, by: 2_000) {
                let requests = try (start...min(count, start + 1_999)).map { number in
                    StorageRequest.update(
                        StorageTag(rawValue: number), try Objects.name(number), .delete(seen: .overwrite))
                }
                _ = self.ask(requests, threads)
            }
            print("  deleted: \(self.size)")
            let collected = self.collect(threads)
            print("  \(collected) tombstones collected: \(self.size)")
            let full = UInt64(count) * UInt64(valueBytes)
            try self.probe("while it shrinks", threads) {
                self.engine.figures.diskBytes < full / 10 || Objects.seconds > $0 + 60
            }
            sleep(5)
            print("  5 s later: \(self.size)")
            let closing = Objects.seconds
            threads.close()
            print("  closed in \(Int((Objects.seconds - closing) * 1_000)) ms")
        }

        private var size: String { "\(self.engine.figures.diskBytes >> 10) KiB on the disk" }

        private func collect(_ threads: StorageThreads) -> Int {
            var collected = 0
            var last: ObjectName?
            while true {
                let question = EndingRange.tombstones(from: Token(rawValue: 0), after: last, countMax: 1_000)
                let answer = self.ask([.endings(StorageTag(rawValue: 1), question)], threads).first?.outcome
                guard case .listed(let page)? = answer, !page.entries.isEmpty else { return collected }
                last = page.entries.last?.name
                let objects = page.entries.map { (name: $0.name, digest: $0.digest) }
                _ = self.ask([.remove(StorageTag(rawValue: 1), objects)], threads)
                collected += objects.count
            }
        }

        /// Puts one value after the other until `isOver`, which is told when it began.
        private func probe(_ what: String, _ threads: StorageThreads, until isOver: (Double) -> Bool) throws {
            var waits: [Double] = []
            let value = ByteBuffer(repeating: 9, count: 100)
            let began = Objects.seconds
            while !isOver(began) {
                let number = UInt64(waits.count) + UInt64(began * 1_000) << 20
                let put = Update.put(Objects.version(number, value: value), seen: .overwrite, ifAbsent: false)
                let name = try Objects.name(UInt64(waits.count % 100), bucket: "probe")
                let asked = Objects.seconds
                _ = self.ask([.update(StorageTag(rawValue: 1), name, put)], threads)
                waits.append(Objects.seconds - asked)
                usleep(500)
            }
            waits.sort()
            let figures = [0.5, 0.99, 0.999, 1].map { part in
                String(Int(waits[min(waits.count - 1, Int(Double(waits.count) * part))] * 1e6))
            }
            print(
                "  \(what), \(Int(Objects.seconds - began)) s: \(waits.count) puts, µs at 50, 99, 99.9, 100 %: "
                    + figures.joined(separator: " "))
        }
    }
}
