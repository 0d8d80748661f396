import GyreBase
import GyreExecutor
import GyreMessages
import GyreRedis
import NIOCore

/// Simulates scripts without Lua. A script is a list of commands separated by `;`, and returns an array of their
/// replies. `SLEEP n` takes n milliseconds, and `KEYS[n]` stands for the script's nth key. A library begins with
/// `FUNCTIONS` and the function names, and each function runs the remaining commands.
extension SimRedisHost {
    /// The script's view of the node. It cannot block, so an undeclared key is read before the command that uses it.
    private struct World: ScriptWorld {
        let host: SimRedisHost
        /// Whether undeclared keys may be read. False after a read has failed, so that the command that needs the keys
        /// fails too.
        let mayRead: Bool

        var clusterTime: WallTime { self.host.clusterTime }

        func lacksRecord(of name: ObjectName) -> Bool { self.mayRead && self.host.lacksRecord(of: name) }
        func read(_ names: [ObjectName]) -> Result<[KeyState], Failure> { .failure(.overloaded) }
        func list(_ request: ListRequest) -> ClientResponse { .failed(.overloaded) }
        func subscribers(of channel: ByteBuffer, forClusterClient: Bool) -> Int {
            self.host.service.subscribers(of: channel, forClusterClient: forClusterClient)
        }
        func reserve(_ bytes: Int) -> Bool { true }
    }

    var runsScripts: Bool { true }

    func compile(_ source: ScriptSource, for user: UserName?, then: @escaping (Reply?) -> Void) {
        guard source.function != nil else { return then(nil) }
        var entries = ByteBuffer(string: "+")
        for name in Self.lines(of: source).first?.dropFirst() ?? [] {
            entries.writeMultipleIntegers(UInt8(0), UInt32(name.utf8.count))
            entries.writeSubstring(name)
            entries.writeInteger(UInt32(0))
        }
        self.later { then(.raw(entries)) }
    }

    private static func lines(of source: ScriptSource) -> [[Substring]] {
        String(buffer: source.code).split(separator: ";").map { $0.split(separator: " ") }
    }

    private static func argument(_ word: Substring, keys: [ByteBuffer]) -> ByteBuffer {
        guard word.hasPrefix("KEYS["), let number = Int(word.dropFirst(5).dropLast()), keys.indices.contains(number - 1)
        else { return ByteBuffer(substring: word) }
        return keys[number - 1]
    }

    func killScripts(where isMeant: (UserName?) -> Bool) -> Bool { false }

    var runningScripts: [(session: ScriptSession, elapsed: TimeSpan)] {
        self.scriptSessions.map { ($0.session, self.instant.since($0.since)) }
    }

    func run(_ sequence: ScriptSequence, in execution: Execution, then: @escaping () -> Void) {
        let beganAt = self.instant
        func runNext() {
            guard let session = sequence.next() else { return then() }
            self.scriptSessions.append((session, self.instant))
            self.run(session, in: execution) { reply in
                self.scriptSessions.removeAll { $0.session === session }
                sequence.finish(session, with: .success(reply), elapsed: self.instant.since(beganAt))
                runNext()
            }
        }
        self.scriptSequenceCount += 1
        runNext()
    }

    private func run(_ session: ScriptSession, in execution: Execution, then: @escaping (Reply) -> Void) {
        var (replies, span) = ([Reply](), TimeSpan.microseconds(50))
        var lines = Self.lines(of: session.source).dropFirst(session.source.function == nil ? 0 : 1)
        func runOn(mayRead: Bool) {
            let world = World(host: self, mayRead: mayRead)
            while let words = lines.first {
                let arguments = Arguments(words.map { Self.argument($0, keys: session.script.keys) })
                let missing = mayRead ? session.missingKeys(of: arguments) : []
                guard missing.isEmpty else {
                    if session.assumeAbsent(missing, in: world) { continue }
                    return execution.read(missing) { result in
                        let keys = try? result.get()
                        for key in keys ?? [] { session.transaction.add(key) }
                        self.later { runOn(mayRead: keys != nil) }
                    }
                }
                lines.removeFirst()
                if words.first == "SLEEP" {
                    span = .milliseconds(words.last.flatMap { Int64($0) } ?? 0)
                } else if let reply = session.call(arguments, in: world) {
                    replies.append(reply)
                }
            }
            self.later(span) { then(.array(replies)) }
        }
        runOn(mayRead: true)
    }
}

extension RedisCluster {
    /// The number of scripts that are running on a node. On a server, each would occupy a process.
    package func runningScriptCount(of node: Int) -> Int {
        self.world.nodes[node].incarnation?.redis?.scriptSessions.count ?? 0
    }

    /// The number of script sequences that a node has run outside its event loop.
    package func scriptSequenceCount(of node: Int) -> Int {
        self.world.nodes[node].incarnation?.redis?.scriptSequenceCount ?? 0
    }
}
