import Foundation
import TestProcess
import Testing

/// A `NodeProcess` with N = R = W = 1 on a free port, and a directory that is removed with it.
///
/// A suite that starts one has the trait `.showsNodeLogs`.
final class ServedNode: Sendable {
    let directory: String
    private let served: NodeProcess
    private let ready: NodeProcess.ReadyLine

    /// Starts a node and waits until it is ready. Later arguments override earlier ones.
    static func start(_ arguments: [String] = []) async throws -> ServedNode {
        let directory = Command.makePath()
        let defaults = [
            "--name", "n1", "--data", directory, "--listen", "127.0.0.1:0", "--replicas", "1", "--partitions", "8",
        ]
        let process = try NodeProcess(defaults + arguments, files: directory)
        NodeLogs.register(process.log)
        do { return ServedNode(directory, process, try await process.ready()) } catch {
            self.remove(process, directory)
            throw error
        }
    }

    /// A node whose puts wait for no sync: for commands that have no place for `--timeout`, and so get one second.
    static func startUnsynced() async throws -> ServedNode { try await self.start(["--durability", "none"]) }

    private init(_ directory: String, _ process: NodeProcess, _ ready: NodeProcess.ReadyLine) {
        self.directory = directory
        self.served = process
        self.ready = ready
    }

    deinit { Self.remove(self.served, self.directory) }

    private static func remove(_ node: NodeProcess, _ directory: String) {
        node.process.kill()
        NodeLogs.save(node.log)
        for suffix in ["", ".out", ".log"] { try? FileManager.default.removeItem(atPath: directory + suffix) }
    }

    /// What it printed when it was ready.
    var readyLine: String { self.ready.text }
    /// The address for Gyre's own protocol.
    var address: String { self.ready["listen"] ?? "" }
    /// Its NodeID.
    var node: String { self.ready["node"] ?? "" }
    var pid: Int32 { self.served.process.pid }

    /// The port of `listen`, `http` or `resp`.
    func port(_ name: String) -> UInt16 { self.ready[name]?.split(separator: ":").last.flatMap { UInt16($0) } ?? 0 }

    /// Sends a signal, waits for the end of the node, and returns its exit code.
    func stop(_ signal: Int32 = SIGTERM) async throws -> Int32 {
        self.served.process.send(signal)
        return try await self.ended()
    }

    /// Waits for a node that ends by itself and returns its exit code.
    func ended() async throws -> Int32 { try await self.served.process.ended(within: .seconds(60)) }

    /// Waits until `gyre status` says `text`; the test ends here if that takes a minute.
    func waitForStatus(_ text: String) async throws {
        let deadline = ContinuousClock.now + .seconds(60)
        while case let status = try await self.gyre(["status"]), !status.out.contains(text) {
            try #require(ContinuousClock.now < deadline, "no '\(text)' in \(status)")
            try await Task.sleep(for: .milliseconds(100))
        }
    }

    /// Waits until this node knows `count` members, and each reaches all it knows. Gossip names a member earlier.
    func waitForLinks(among count: Int) async throws {
        let deadline = ContinuousClock.now + .seconds(60)
        while true {
            let status = try await self.gyre(["status", "--json"])
            var linked = 0
            for address in Self.answering(status) {
                let own = try await self.gyre(["status", "--json", "--node", address])
                if Self.answering(own).count == count { linked += 1 }
            }
            if linked == count { return }
            try #require(ContinuousClock.now < deadline, "no links among \(count) nodes in \(status)")
            try await Task.sleep(for: .milliseconds(100))
        }
    }

    /// The addresses of the members whose reports are in a status.
    private static func answering(_ status: Command.Outcome) -> [String] {
        let rows = (try? status.json)?["nodes"] as? [[String: Any]] ?? []
        return rows.filter { $0["counters"] is [String: Any] }.compactMap { $0["address"] as? String }
    }

    /// Runs a command against this node.
    func gyre(_ arguments: [String], input: Data = Data()) async throws -> Command.Outcome {
        try await Command.run(arguments + ["--timeout", "5s"], input: input, environment: ["GYRE_NODES": self.address])
    }
}
