import Foundation
import Glibc
import GyreClient
import NIOCore
import TestProcess

/// Three nodes or more on loopback, N=3 R=2 W=2, each with all of them as its seeds. Used by one task.
final class TestCluster {
    /// Data, output and logs of all nodes.
    let directory: String
    /// Where each node listens.
    private(set) var addresses: [String]
    /// Where each node serves Redis clients on 127.0.0.1; empty if they do not.
    private(set) var redisPorts: [UInt16]
    /// Where each node serves HTTP on 127.0.0.1, including the spare node; empty if they do not.
    let httpPorts: [UInt16]
    /// Further words for `gyre serve`, from the next start on.
    var options: [String] = []
    private var nodes: [NodeProcess?]
    private var commands = 0
    /// Where one more node can listen.
    private let spare: (address: String, redisPort: UInt16)
    /// Whether each node has a user and an address of its own, which `Network` needs.
    private let isApart: Bool

    init(name: String, count: Int = 3, speaksRedis: Bool = false, isApart: Bool = false) throws {
        self.directory = NSTemporaryDirectory() + "gyre-torture-\(name)-\(getpid())"
        try FileManager.default.createDirectory(atPath: self.directory, withIntermediateDirectories: true)
        // In a network of its own nobody listens yet, and loopback is still down.
        let portCount = 3 * (count + 1)
        let ports = isApart ? (0..<portCount).map { UInt16(20_000 + $0) } : try Self.freePorts(portCount)
        let addresses: [String] = (0...count).map { "\(isApart ? Network.host($0) : "127.0.0.1"):\(ports[$0])" }
        self.addresses = Array(addresses.prefix(count))
        self.redisPorts = speaksRedis ? Array(ports.suffix(count)) : []
        self.httpPorts = speaksRedis ? Array(ports.dropFirst(count + 2).prefix(count + 1)) : []
        self.spare = (addresses[count], ports[count + 1])
        self.isApart = isApart
        self.nodes = Array(repeating: nil, count: count)
        guard isApart else { return }
        // The users of the nodes may not be let into the folder of the binary.
        let original = URL(fileURLWithPath: GyreProgram.path).resolvingSymlinksInPath().path
        try FileManager.default.copyItem(atPath: original, toPath: self.directory + "/gyre")
        chmod(self.directory, 0o1777)
    }

    /// Counts one more node, which is not started yet; its index.
    func addSpare() -> Int {
        precondition(!self.addresses.contains(self.spare.address), "there is one spare node")
        self.addresses.append(self.spare.address)
        if !self.redisPorts.isEmpty { self.redisPorts.append(self.spare.redisPort) }
        self.nodes.append(nil)
        return self.addresses.count - 1
    }

    /// What people call node `index`.
    func name(_ index: Int) -> String { "n\(index + 1)" }

    /// The node's own directory.
    func data(_ index: Int) -> String { "\(self.directory)/\(self.name(index))" }

    /// Starts a node and does not wait for it.
    func start(_ index: Int, seeds: [Int]? = nil) throws {
        var arguments = ["--name", self.name(index), "--data", self.data(index)]
        arguments += ["--listen", self.addresses[index]] + self.options
        for seed in seeds ?? Array(self.addresses.indices) { arguments += ["--seed", self.addresses[seed]] }
        if !self.redisPorts.isEmpty { arguments += ["--resp", "127.0.0.1:\(self.redisPorts[index])"] }
        if !self.httpPorts.isEmpty { arguments += ["--http", "127.0.0.1:\(self.httpPorts[index])"] }
        let asOwnUser = ["/usr/bin/setpriv", "--reuid", "\(Network.user(index))", self.directory + "/gyre"]
        self.nodes[index] = try NodeProcess(
            arguments, files: self.data(index), command: self.isApart ? asOwnUser : [GyreProgram.path])
    }

    /// Starts a node with `--hold` at the spare address. It is not counted as a node, and must end before `addSpare`.
    func startVisitor(_ name: String) throws -> NodeProcess {
        let data = "\(self.directory)/\(name)"
        let arguments = ["--name", name, "--data", data, "--listen", self.spare.address, "--hold"] + self.options
        return try NodeProcess(
            arguments + self.addresses.flatMap { ["--seed", $0] }, files: data, command: [GyreProgram.path])
    }

    /// Waits for the node's `ready` line; says how long after its start that came.
    @discardableResult
    func ready(_ index: Int, within limit: Duration = .seconds(15)) async throws -> Duration {
        guard let node = self.nodes[index] else { throw Broken("\(self.name(index)) was not started") }
        try await node.ready(within: limit)
        return .now - node.process.startedAt
    }

    /// Starts all nodes and waits until each of them says that all are normal.
    func startAll() async throws {
        for index in self.addresses.indices { try self.start(index) }
        for index in self.addresses.indices { try await self.ready(index) }
        try await self.waitUntilNormal(within: .seconds(15))
    }

    /// Whether the node was started and not ended by this program since.
    func isStarted(_ index: Int) -> Bool { self.nodes[index] != nil }

    /// Sends the node a signal that does not end it.
    func signal(_ index: Int, _ signal: Int32) { self.nodes[index]?.process.send(signal) }

    /// Ends the node with a signal and waits for its end: the exit code, or the negative signal.
    @discardableResult
    func stop(_ index: Int, _ signal: Int32) async throws -> Int32 {
        guard let process = self.nodes[index]?.process else { return 0 }
        if signal != SIGKILL {
            try demand(process.isRunning, "\(self.name(index)) had ended by itself")
        }
        process.send(signal)
        let code = try await process.ended()
        self.nodes[index] = nil
        return code
    }

    /// Waits for the end of a node that ends by itself; the exit code, or the negative signal.
    func waitForEnd(_ index: Int) async throws -> Int32 {
        guard let process = self.nodes[index]?.process else { return 0 }
        let code = try await process.ended()
        self.nodes[index] = nil
        return code
    }

    /// Kills the nodes at the same moment, as far as one process can.
    func killTogether(_ indices: [Int]) async throws {
        for index in indices { self.nodes[index]?.process.send(SIGKILL) }
        for index in indices { try await self.stop(index, SIGKILL) }
    }

    /// Ends all nodes with SIGTERM, so that each finishes what it is doing.
    func stopAll() async throws {
        for index in self.addresses.indices {
            let code = try await self.stop(index, SIGTERM)
            try demand(code == 0, "asked to stop, \(self.name(index)) ended with \(code)")
        }
    }

    /// Throws when a node that nobody ended is gone.
    func expectRunning() throws {
        for (index, node) in self.nodes.enumerated() {
            if let node { try demand(node.process.isRunning, "\(self.name(index)) ended by itself") }
        }
    }

    /// Waits until every node says that all three are normal and alive, and reads with the help of all of them: a node
    /// that was here before knows the members from its disk before it is connected. Says how long that took.
    @discardableResult
    func waitUntilNormal(within limit: Duration) async throws -> Duration {
        let names = self.addresses.indices.map(self.name)
        var seen: [String] = []
        let clients = try self.addresses.map { try PinnedClient($0) }
        let result = await Result<Duration, any Error>.catching {
            try await wait(limit, until: "all nodes see \(names) normal; seen \(seen)") {
                seen = []
                for client in clients { seen.append(await client.normalMembers().sorted().joined(separator: "+")) }
                guard seen.allSatisfy({ $0 == names.joined(separator: "+") }) else { return false }
                seen.append("but not all reach all")
                for client in clients { guard await client.reachesAllReplicas() else { return false } }
                return true
            }
        }
        for client in clients { await client.close() }
        return try result.get()
    }

    /// What a command left.
    struct Outcome {
        let code: Int32
        let out: String
        let error: String
        let took: Duration
    }

    /// Runs `gyre` with the words given; throws when it takes longer than `limit`.
    func gyre(_ words: [String], within limit: Duration = .seconds(20)) async throws -> Outcome {
        try await self.outcome(of: try self.launch(words), within: limit)
    }

    /// A command under way.
    struct Command {
        fileprivate let process: ChildProcess
        fileprivate let file: String
    }

    /// Starts `gyre` and does not wait for it.
    func launch(_ words: [String]) throws -> Command {
        self.commands += 1
        let file = "\(self.directory)/command-\(self.commands)"
        return Command(
            process: try ChildProcess(GyreProgram.path, words, out: file + ".out", error: file + ".err"), file: file)
    }

    /// Waits for a command's end.
    func outcome(of command: Command, within limit: Duration = .seconds(20)) async throws -> Outcome {
        let code = try await command.process.ended(within: limit)
        let took = ContinuousClock.now - command.process.startedAt
        let out = try String(contentsOfFile: command.file + ".out", encoding: .utf8)
        let error = try String(contentsOfFile: command.file + ".err", encoding: .utf8)
        return Outcome(code: code, out: out, error: error, took: took)
    }

    /// Starts one `gyre` for each list of words and then waits for all.
    func gyreAtOnce(_ commands: [[String]]) async throws -> [Outcome] {
        let running = try commands.map(self.launch)
        var outcomes: [Outcome] = []
        for command in running { outcomes.append(try await self.outcome(of: command)) }
        return outcomes
    }

    /// A client that knows all nodes; its loop is one of `group`, or of those that the process shares.
    func makeClient(
        timeout: Duration = .seconds(1), name: String = "torture", group: (any EventLoopGroup)? = nil
    ) throws -> GyreClient {
        var options = ClientOptions()
        options.timeout = timeout
        options.name = name
        return try GyreClient(nodes: self.addresses, options: options, group: group)
    }

    /// The last lines of each log.
    func printLogs() {
        for index in self.addresses.indices { say(NodeLog(files: self.data(index)).tail()) }
    }

    /// Ends every node and, unless `keeping`, removes what they left.
    func end(keeping: Bool) async {
        try? await self.killTogether(Array(self.addresses.indices))
        if keeping {
            say("data and logs are in \(self.directory)")
        } else {
            try? FileManager.default.removeItem(atPath: self.directory)
        }
    }

    /// Returns unused ports from the block that `take_ports` in Tests/lib.sh has reserved, so that no other step takes
    /// one while its node is down. Without a block, the ports are random and unreserved, and concurrent runs can collide.
    private static func freePorts(_ count: Int) throws -> [UInt16] {
        let blockStart = ProcessInfo.processInfo.environment["GYRE_CLUSTER_PORT"].flatMap { UInt16($0) }
        let candidates: [UInt16] =
            blockStart.map { Array(($0...UInt16.max).prefix(50)) }
            ?? (30_000..<32_000).shuffled()
        let ports = Array(candidates.filter(self.isFree).prefix(count))
        try demand(ports.count == count, "no free ports on 127.0.0.1")
        return ports
    }

    private static func isFree(_ port: UInt16) -> Bool {
        let descriptor = socket(AF_INET, Int32(SOCK_STREAM.rawValue), 0)
        guard descriptor >= 0 else { return false }
        defer { close(descriptor) }
        // A node can listen on a port whose earlier connections are still in TIME_WAIT.
        var isEnabled: Int32 = 1
        setsockopt(descriptor, SOL_SOCKET, SO_REUSEADDR, &isEnabled, socklen_t(MemoryLayout<Int32>.size))
        var address = sockaddr_in()
        address.sin_family = sa_family_t(AF_INET)
        address.sin_port = port.bigEndian
        address.sin_addr.s_addr = UInt32(0x7f00_0001).bigEndian
        return withUnsafePointer(to: &address) { pointer in
            pointer.withMemoryRebound(to: sockaddr.self, capacity: 1) {
                bind(descriptor, $0, socklen_t(MemoryLayout<sockaddr_in>.size)) == 0
            }
        }
    }
}

extension Result where Failure == any Error {
    /// The outcome of `body`.
    static func catching(_ body: () async throws -> Success) async -> Self {
        do { return .success(try await body()) } catch { return .failure(error) }
    }
}
