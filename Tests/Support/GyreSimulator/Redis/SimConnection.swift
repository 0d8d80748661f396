import GyreBase
package import GyreRedis
import NIOCore

/// A Redis client's connection to a simulated node. Commands are given as lines of text, in the inline format.
package final class SimConnection {
    /// The connection as the node sees it. `client` keeps it alive.
    private final class Outlet: Connection {
        weak var owner: SimConnection?
        var remoteHost: String { self.owner?.localHost ?? "" }
        var remote: String { "\(self.remoteHost):1" }

        func write(_ reply: Reply, _ version: ProtocolVersion) {
            guard let owner = self.owner else { return }
            owner.replies.append(reply)
            var bytes = ByteBuffer()
            ReplyEncoder.write(reply, version, into: &bytes)
            owner.host.world.hash.record(bytes)
            owner.received.writeBuffer(&bytes)
            self.wake()
        }

        func writeOverloaded(times: Int) { for _ in 0..<times { self.write(.overloaded, .two) } }
        func admits(_ message: Reply, behind bufferedBytes: Int) -> Bool { true }
        func wake() { self.owner?.wake() }
        func endAfterReplies() { self.owner?.parser = CommandParser() }
        func run(_ request: ServerRequest) throws -> Reply? {
            guard case .logOut = request else { throw ReplyError("ERR only a server knows that") }
            return nil
        }
        func audit(flushOf buckets: [ByteBuffer], then: @escaping (String?) -> Void) { then(nil) }
    }

    private let host: SimRedisHost
    /// The node's state for this client.
    package let client: Client
    /// The client's IP address.
    package var localHost = "127.0.0.1"
    private var parser = CommandParser()
    /// The replies received since the last `take`. `received` has the same replies as bytes.
    private(set) var replies: [Reply] = []
    private var received = ByteBuffer()
    private var awaited: (count: Int, then: ([Reply]) throws(Violation) -> Void)?
    private var isAwake = false

    init(_ host: SimRedisHost, number: UInt64) {
        let outlet = Outlet()
        (self.host, self.client) = (host, Client(number: number, of: host.service, over: outlet))
        outlet.owner = self
    }

    /// Sends commands as one pipeline.
    package func send(_ commands: [String]) {
        self.parser.append(ByteBuffer(string: commands.map { $0 + "\r\n" }.joined()))
        self.wake()
    }

    /// Sends commands, and calls `then` with one reply for each, unless the node stops first.
    func ask(_ commands: [String], then: @escaping ([Reply]) throws(Violation) -> Void) {
        (self.replies, self.awaited) = ([], (commands.count, then))
        self.send(commands)
    }

    /// Like `ask`, but closes the connection after the replies have arrived.
    func send(_ commands: [String], then: @escaping ([Reply]) throws(Violation) -> Void) {
        self.ask(commands) { replies throws(Violation) in
            self.close()
            try then(replies)
        }
    }

    /// Returns the text received since the last call, with each line ending replaced by a space.
    package func take() -> String {
        defer { (self.replies, self.received) = ([], ByteBuffer()) }
        return String(buffer: self.received).split(separator: "\r\n", omittingEmptySubsequences: false).dropLast()
            .joined(separator: " ")
    }

    /// Like `take`, but returns the replies as values.
    package func takeReplies() -> [Reply] {
        defer { _ = self.take() }
        return self.replies
    }

    /// The number of replies and messages received since the last `take`.
    package var replyCount: Int { self.replies.count }

    /// Whether every command has its reply.
    package var isAnswered: Bool {
        !self.isAwake && self.parser.bufferedBytes == 0 && self.client.pendingCount == 0 && !self.client.isPaused
    }

    /// Closes the connection abruptly, as if the client had been killed.
    package func close() { self.client.disconnect() }

    private func wake() {
        guard !self.isAwake else { return }
        self.isAwake = true
        self.host.later { () throws(Violation) in
            self.isAwake = false
            while !self.client.isPaused, (try? self.parser.next()) == true {
                let (command, arguments) = (CommandTable.find(self.parser.name), self.parser.arguments)
                self.parser.consume()
                self.client.begin(command, at: self.host.instant)
                self.client.hasMoreInput = self.parser.bufferedBytes > 0
                self.client.run(command, arguments)
            }
            self.client.endInput()
            // An `EXEC` with a command that runs after its commit has several replies, of which the client takes only the header.
            guard let awaited = self.awaited, self.replies.count >= awaited.count else { return }
            self.awaited = nil
            try awaited.then(Array(self.replies.prefix(awaited.count)))
        }
    }
}
