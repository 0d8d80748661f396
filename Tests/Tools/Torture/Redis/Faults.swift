import Foundation
import Glibc
import GyreBase
import Synchronization
import TestProcess

/// What is done to the nodes under the Redis clients. Each fault ends with all nodes running.
struct Faults {
    enum Kind: CaseIterable {
        /// One node is away, by SIGTERM or by SIGKILL.
        case stop, kill
        /// One node stands still: for less than the others keep what it holds, or until they take it for dead.
        case stall, pause
        /// Two nodes are killed, and stay away until the others have declared them down.
        case outage
        /// All nodes are restarted in turn, as docs/operating/upgrade.md says.
        case roll
        /// One node misses writes, all others are killed, and it comes back first.
        case alone
        /// A new node takes over its share of the keys. There is one for each run.
        case join
        /// A new node takes over from a dead one while other nodes are down in turn, and gives the position back.
        case takeover
        /// The network loses one node, the way between two, or the way between two halves.
        case isolate, sever, split

        var isCut: Bool { [.isolate, .sever, .split].contains(self) }
        /// Whether a key may be without most of its owners.
        var isWide: Bool { self == .outage || self == .alone || self == .takeover || self.isCut }
    }

    let cluster: TestCluster
    let network: Network?
    let recorder: Recorder
    var random: SeededRandom
    /// No promise here is about speed.
    static let patience = Duration.seconds(90)

    /// Does it to nodes that the seed chooses, and waits until all are normal again. Says what it was.
    mutating func inflict(_ kind: Kind) async throws -> String {
        let nodes = self.cluster.addresses.indices.shuffled(using: &self.random)
        let (one, others) = (nodes[0], Array(nodes.dropFirst()))
        var victims = [one]
        switch kind {
        case .stop: try await self.restart(one, SIGTERM, after: .seconds(2))
        case .kill:
            try await self.signalUnderLoad(one, SIGKILL)
            try await self.restart(one, SIGKILL, after: .milliseconds(self.random.within(0...3_000)))
        case .outage:
            victims = Array(nodes.prefix(2))
            try await self.signalUnderLoad(one, SIGKILL)
            try await self.cluster.killTogether(victims)
            try await Task.sleep(for: .seconds(6))
            try await self.start(victims)
        case .stall, .pause:
            try await self.signalUnderLoad(one, SIGSTOP)
            try await Task.sleep(for: .milliseconds(self.random.within(kind == .stall ? 300...1_500 : 5_000...6_000)))
            self.cluster.signal(one, SIGCONT)
        case .roll:
            victims = nodes
            for node in nodes {
                try await self.restart(node, SIGTERM, after: .milliseconds(300))
                try await self.cluster.waitUntilNormal(within: Self.patience)
            }
        case .alone:
            try await self.cluster.stop(one, SIGKILL)
            try await Task.sleep(for: .seconds(3))
            try await self.cluster.killTogether(others)
            try await self.start([one])
            try await Task.sleep(for: .seconds(3))
            try await self.start(others)
        case .join:
            let new = self.cluster.addSpare()
            victims = [new]
            try self.cluster.start(new, seeds: nodes)
            try await self.cluster.ready(new, within: Self.patience)
        case .takeover:
            victims = Array(nodes.prefix(3))
            try await self.takeOver(from: one, without: others[0], others[1], asking: others[2])
        case .isolate: try await self.network?.cut([one], from: others, for: self.cutTime())
        case .sever:
            victims = Array(nodes.prefix(2))
            try await self.network?.cut([one], from: [others[0]], for: self.cutTime())
        case .split:
            victims = Array(nodes.prefix(nodes.count / 2))
            try await self.network?.cut(victims, from: Array(nodes.dropFirst(victims.count)), for: self.cutTime())
        }
        try self.cluster.expectRunning()
        try await self.cluster.waitUntilNormal(within: Self.patience)
        return "\(kind) \(victims.map(self.cluster.name).joined(separator: " "))"
    }

    func start(_ nodes: [Int]) async throws {
        for node in nodes { try self.cluster.start(node) }
        for node in nodes { try await self.cluster.ready(node, within: Self.patience) }
    }

    /// Replaces `old`, which returns before the takeover can end, because `blocker` is down. The new node then leaves.
    private func takeOver(from old: Int, without blocker: Int, _ third: Int, asking asked: Int) async throws {
        let name = "new\(self.recorder.now)"
        let node = ["--node", self.cluster.addresses[asked]]
        try await self.cluster.killTogether([old, blocker])
        let visitor = try self.cluster.startVisitor(name)
        defer { if visitor.process.isRunning { visitor.process.send(SIGKILL) } }
        func isReplacing() -> Bool {
            // The file is missing until the node has started.
            let identity = try? String(
                contentsOfFile: "\(self.cluster.directory)/\(name)/identity.json", encoding: .utf8)
            return identity?.contains("replaces") ?? false
        }
        // The command would be an ordinary replacement if only one of the nodes were known to be down.
        try await wait(Self.patience, every: .milliseconds(200), until: "two nodes are down") {
            let status = try await self.cluster.gyre(["status"] + node).out
            return [old, blocker].allSatisfy { status.contains("\(self.cluster.name($0)) is down") }
        }
        try await wait(Self.patience, every: .milliseconds(200), until: "\(name) takes over") {
            _ = try await self.cluster.gyre(["replace", self.cluster.name(old), "--with", name] + node)
            return isReplacing()
        }
        try await Task.sleep(for: .seconds(4))
        try await self.cluster.stop(third, SIGKILL)
        try await Task.sleep(for: .seconds(3))
        try await self.start([old])
        try await wait(Self.patience, until: "\(name) gives the position back") { !isReplacing() }
        try await self.start([blocker, third])
        let left = try await self.cluster.gyre(["leave", name, "--wait"] + node, within: Self.patience)
        try demand(left.code == 0, "\(name) does not leave: \(left.error)")
        _ = try await visitor.process.ended()
    }

    /// Draws the roaming clients to the node, and sends the signal while it is running their requests.
    private func signalUnderLoad(_ node: Int, _ signal: Int32) async throws {
        self.recorder.victim.withLock { $0 = node }
        defer { self.recorder.victim.withLock { $0 = nil } }
        try await Task.sleep(for: .milliseconds(500))
        self.cluster.signal(node, signal)
    }

    private func restart(_ node: Int, _ signal: Int32, after time: Duration) async throws {
        let code = try await self.cluster.stop(node, signal)
        try demand(signal == SIGKILL || code == 0, "asked to stop, \(self.cluster.name(node)) ended with \(code)")
        try await Task.sleep(for: time)
        try await self.start([node])
    }

    /// Shorter or longer than nodes take to hold each other dead, and far below the two minutes that a `DEL` is remembered.
    private mutating func cutTime() -> Duration { .milliseconds(self.random.within(2_000...12_000)) }
}
