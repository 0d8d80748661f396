import Foundation
import GyreBase
import GyreClient
import GyreMembership
import GyreMessages
import GyreServer
import GyreWire
import NIOCore
import TestServer
import TestSize
import Testing

/// Who may be whom: one identity is one process with one disk, at whatever address.
@Suite("Identity", .serialized)
struct IdentityTests {
    /// How often each story is told; GYRE_IDENTITY_ROUNDS sets it.
    private static let rounds =
        Int(ProcessInfo.processInfo.environment["GYRE_IDENTITY_ROUNDS"] ?? "") ?? TestSize.choose(short: 1, long: 2)

    /// Starts the node of `directory` as a member found by `seeds`.
    private func start(
        _ name: String, _ directory: String, seeds: [TestServer] = [], port: UInt16 = 0, cluster: String = "gyre",
        awayMax: TimeSpan? = nil, replicas: Int = 1, advertise: PeerAddress? = nil
    ) async throws -> TestServer {
        var limits = ShellLimits()
        limits.presenceInterval = .milliseconds(1)
        return try await TestServer.restart(directory: directory, limits: limits) { options in
            options.awayMax = awayMax
            (options.replicas, options.writes) = (replicas, replicas)
            options.advertise = advertise
            options.name = name
            options.cluster = cluster
            options.listen = PeerAddress(host: "127.0.0.1", port: port)
            options.seeds = seeds.map(\.server.listen)
        }
    }

    /// Why the node of `directory` does not start; nil if it does, and is then stopped again.
    private func refusal(
        _ name: String, _ directory: String, seeds: [TestServer] = [], awayMax: TimeSpan? = nil
    ) async throws -> String? {
        do {
            let server = try await self.start(name, directory, seeds: seeds, awayMax: awayMax)
            try await server.stop(keepingData: true)
            return nil
        } catch ServerError.refused(let text) { return text }
    }

    private func report(of server: TestServer) throws -> NodeStatus? {
        let socket = try RawSocket(port: server.port)
        _ = try socket.introduce()
        guard case .status(let report) = try socket.ask(.admin(.status)) else { return nil }
        return report
    }

    private func record(of node: NodeID, at server: TestServer) throws -> MemberRecord? {
        try self.report(of: server)?.members.first { $0.record.node == node }?.record
    }

    /// Waits until `condition` holds; false after half a minute.
    private func eventually(_ condition: () async throws -> Bool) async throws -> Bool {
        for _ in 0..<1_500 {
            if try await condition() { return true }
            try await Task.sleep(for: .milliseconds(20))
        }
        return false
    }

    private func copy(_ directory: String) throws -> String {
        let copy = TestServer.makeDirectory()
        try FileManager.default.createDirectory(atPath: copy, withIntermediateDirectories: true)
        // Foundation copies no sockets, as cp and tar do or pass over.
        for name in try FileManager.default.contentsOfDirectory(atPath: directory) where name != "admin.sock" {
            // A running node renames such a file at any moment.
            if name.hasSuffix(".new") { continue }
            try FileManager.default.copyItem(atPath: "\(directory)/\(name)", toPath: "\(copy)/\(name)")
        }
        return copy
    }

    private func remove(_ directories: String...) {
        for directory in directories { try? FileManager.default.removeItem(atPath: directory) }
    }

    @Test("a node that was removed does not start again, and says what to do")
    func removed() async throws {
        let first = try await self.start("n1", TestServer.makeDirectory())
        for _ in 0..<Self.rounds {
            let directory = TestServer.makeDirectory()
            let second = try await self.start("n2", directory, seeds: [first])
            #expect(try await self.eventually { try self.record(of: second.server.node, at: first)?.state == .normal })
            try await second.stop(keepingData: true)
            var ban = try #require(try self.record(of: second.server.node, at: first))
            ban.state = .removed
            let peer = try RawSocket(port: first.port)
            try peer.send(
                .hello(
                    Hello(
                        protocolVersion: WireLimits.protocolVersion, cluster: "gyre",
                        role: .peer(
                            node: NodeID(rawValue: 77), address: PeerAddress(host: "127.0.0.1", port: 9),
                            partitionCount: 8, replicas: 1))))
            _ = try peer.receive()
            try peer.send(.peer(.membership(.state([ban]))))
            #expect(try await self.eventually { try self.record(of: second.server.node, at: first)?.state == .removed })
            let text = try await self.refusal("n2", directory, seeds: [first])
            #expect(text?.contains("was removed from cluster 'gyre'") == true, "\(text ?? "started")")
            #expect(text?.contains("gyre replace") == true)
            self.remove(directory)
        }
        try await first.stop()
    }

    @Test("a copy of a running node's directory does not start")
    func copied() async throws {
        let first = try await self.start("n1", TestServer.makeDirectory())
        let directory = TestServer.makeDirectory()
        var second = try await self.start("n2", directory, seeds: [first])
        for _ in 0..<Self.rounds {
            #expect(try await self.eventually { try self.record(of: second.server.node, at: first)?.state == .normal })
            try await second.stop(keepingData: true)
            let copy = try self.copy(directory)
            second = try await self.start("n2", directory, seeds: [first])
            let address = second.address
            #expect(
                try await self.eventually {
                    try self.record(of: second.server.node, at: first)?.address.description == address
                })
            let text = try await self.refusal("n2", copy, seeds: [first])
            #expect(
                text?.contains("already running at \(address)") == true, "\(text ?? "started")")
            self.remove(copy)
        }
        try await second.stop()
        try await first.stop()
    }

    @Test("of two processes with one identity that met late, the later one ends and both say so")
    func twins() async throws {
        for _ in 0..<Self.rounds {
            let home = TestServer.makeDirectory()
            var first = try await self.start("n1", home)
            let directory = TestServer.makeDirectory()
            var second = try await self.start("n2", directory, seeds: [first])
            #expect(try await self.eventually { try self.record(of: second.server.node, at: first)?.state == .normal })
            let port = first.port
            try await second.stop(keepingData: true)
            try await first.stop(keepingData: true)
            let copy = try self.copy(directory)
            // Nobody who could tell is up, so both start.
            second = try await self.start("n2", directory)
            try await Task.sleep(for: .milliseconds(20))
            let twin = try await self.start("n2", copy)
            first = try await self.start("n1", home, port: port)
            do {
                try await twin.server.waitUntilStopped()
                Issue.record("the twin ended without a word")
            } catch ServerError.refused(let text) {
                #expect(text.contains("identity") && text.contains(second.address), "\(text)")
            }
            await twin.server.close()
            let report = try #require(try self.report(of: second))
            #expect(report.process.isIdentityInUse)
            try await second.stop()
            try await first.stop()
            self.remove(copy, home)
        }
    }

    @Test("a node that meets itself through a proxy serves on and reports no twin")
    func proxy() async throws {
        let proxy = try await Proxy()
        let server = try await TestServer.start { $0.seeds = [proxy.address] }
        proxy.target = server.server.listen
        #expect(try await self.eventually { try server.counter("handshakes_refused") > 0 })
        // That it was itself is known once the refusal is read; from then on it is not dialled again.
        #expect(try await self.eventually { try !server.status().process.isIdentityInUse })
        let dials = proxy.connections
        try await Task.sleep(for: .milliseconds(1_500))
        #expect(proxy.connections == dials)
        #expect(try !server.status().process.isIdentityInUse)
        try await server.stop()
        try await proxy.close()
    }

    /// Writes `value` as a sibling under some keys. By default, both nodes must store it.
    private func write(_ value: String, at server: TestServer, writes: ReplicaCount = .standard) async throws {
        let client = try GyreClient(nodes: [server.address])
        var options = PutOptions()
        options.mode = .blind
        options.writes = writes
        for key in 0..<5 {
            let isStored = try await self.eventually {
                do throws(GyreError) {
                    try await client.put(bucket: "b", key: "\(key)", value: ByteBuffer(string: value), options: options)
                    return true
                } catch { return false }
            }
            #expect(isStored, "\(value)")
        }
        await client.close()
    }

    @Test("a node whose disk was put back from a copy starts as one that lost its disk, and no sibling goes")
    func putBack() async throws {
        let first = try await self.start("n1", TestServer.makeDirectory(), replicas: 2)
        let directory = TestServer.makeDirectory()
        var second = try await self.start("n2", directory, seeds: [first], replicas: 2)
        let old = second.server.node
        try await self.write("before", at: second)
        let copy = try self.copy(directory)
        try await self.write("since", at: second)
        let port = second.port
        try await second.stop(keepingData: true)
        second = try await self.start("n2", copy, seeds: [first], port: port, replicas: 2)
        #expect(second.server.node != old)
        #expect(FileManager.default.fileExists(atPath: copy + "/store.put-back-1/CURRENT"))
        try await self.write("after", at: second)
        let client = try GyreClient(nodes: [first.address])
        for key in 0..<5 {
            let values = try await client.get(bucket: "b", key: "\(key)").siblings.map { String(buffer: $0.value) }
            #expect(Set(values) == ["before", "since", "after"], "\(key)")
        }
        await client.close()
        try await second.stop()
        try await first.stop()
        self.remove(directory)
    }

    @Test("nodes that were all put back from copies of different age start again under their names")
    func allPutBack() async throws {
        let (a, b) = (TestServer.makeDirectory(), TestServer.makeDirectory())
        var first = try await self.start("n1", a, replicas: 2)
        var second = try await self.start("n2", b, seeds: [first], replicas: 2)
        let nodes = [first.server.node, second.server.node]
        let ports = [first.port, second.port]
        try await self.write("one", at: first)
        // The second node stays down until both copies are taken. Otherwise the newer copy could record a later lease
        // number for that node, and its restored disk would be detected as outdated.
        try await second.stop(keepingData: true)
        let older = try self.copy(b)
        try await self.write("two", at: first, writes: .one)
        let newer = try self.copy(a)
        second = try await self.start("n2", b, seeds: [first], port: ports[1], replicas: 2)
        try await self.write("three", at: first)
        try await second.stop(keepingData: true)
        try await first.stop(keepingData: true)
        first = try await self.start("n1", newer, port: ports[0], replicas: 2)
        second = try await self.start("n2", older, seeds: [first], port: ports[1], replicas: 2)
        #expect([first.server.node, second.server.node] == nodes)
        try await self.write("four", at: second)
        try await second.stop()
        try await first.stop()
        self.remove(a, b)
    }

    @Test("a node that nobody could tell that its disk was put back ends when it meets the others, and starts anew")
    func putBackUnheard() async throws {
        let proxy = try await Proxy()
        let first = try await self.start("n1", TestServer.makeDirectory(), replicas: 2, advertise: proxy.address)
        proxy.target = first.server.listen
        let directory = TestServer.makeDirectory()
        var second = try await self.start("n2", directory, seeds: [first], replicas: 2)
        let old = second.server.node
        try await self.write("one", at: second)
        let copy = try self.copy(directory)
        try await self.write("two", at: second)
        let port = second.port
        try await second.stop(keepingData: true)
        // The only way to the others is closed while it starts.
        proxy.target = nil
        second = try await self.start("n2", copy, port: port, replicas: 2)
        #expect(second.server.node == old)
        proxy.target = first.server.listen
        do {
            try await second.server.waitUntilStopped()
            Issue.record("the node ended without a word")
        } catch ServerError.refused(let text) { #expect(text.contains("restored from an older copy"), "\(text)") }
        await second.server.close()
        second = try await self.start("n2", copy, port: port, replicas: 2)
        #expect(second.server.node != old)
        try await second.stop()
        try await first.stop()
        try await proxy.close()
        self.remove(directory)
    }

    /// Waits until the node knows that it takes part, and a second more, in which it notes it.
    private func noted(_ server: TestServer) async throws {
        let isPresent = try await self.eventually { try server.status().process.presentSince != nil }
        #expect(isPresent, "not present")
        try await Task.sleep(for: .milliseconds(1_100))
    }

    @Test("a node that was away for too long does not start while the cluster goes on, unless it is let")
    func awayForTooLong() async throws {
        let longest = TimeSpan.milliseconds(1_500)
        let first = try await self.start("n1", TestServer.makeDirectory())
        try await self.noted(first)
        let directory = TestServer.makeDirectory()
        // Told often enough already at a fifth: one story is five seconds of waiting.
        for _ in 0..<(Self.rounds + 4) / 5 {
            // The last life of the story before was too short for a note.
            let second = try await self.start("n2", directory, seeds: [first])
            #expect(try await self.eventually { try self.record(of: second.server.node, at: first)?.state == .normal })
            try await self.noted(second)
            try await second.stop(keepingData: true)
            #expect(try await self.refusal("n2", directory, seeds: [first], awayMax: .seconds(3_600)) == nil)
            try await Task.sleep(for: .milliseconds(1_700))
            for _ in 0..<2 {
                // Being refused does not make it a node that was there a moment ago.
                let text = try await self.refusal("n2", directory, seeds: [first], awayMax: longest)
                #expect(text?.contains("cluster 'gyre' kept running") == true, "\(text ?? "started")")
                #expect(text?.contains("--away-max") == true && text?.contains("gyre remove n2") == true)
            }
            #expect(try await self.refusal("n2", directory, seeds: [first]) == nil)
        }
        try await first.stop()
        self.remove(directory)
    }

    @Test("nodes that were away for long all at once start again")
    func allAway() async throws {
        let longest = TimeSpan.milliseconds(1_500)
        let (a, b) = (TestServer.makeDirectory(), TestServer.makeDirectory())
        var first = try await self.start("n1", a, awayMax: longest)
        var second = try await self.start("n2", b, seeds: [first], awayMax: longest)
        #expect(try await self.eventually { try self.record(of: second.server.node, at: first)?.state == .normal })
        try await self.noted(first)
        try await self.noted(second)
        let ports = [first.port, second.port]
        try await second.stop(keepingData: true)
        try await first.stop(keepingData: true)
        try await Task.sleep(for: .milliseconds(1_700))
        // Nobody can say for how long the cluster has been there: the first to come does not know whether it may take part.
        first = try await self.start("n1", a, port: ports[0], awayMax: longest)
        try await Task.sleep(for: .milliseconds(1_200))
        #expect(try first.status().process.presentSince == nil)
        second = try await self.start("n2", b, port: ports[1], awayMax: longest)
        try await self.noted(first)
        try await self.noted(second)
        try await second.stop()
        try await first.stop()
    }

    @Test("a node that was away for too long and started unasked ends when it meets the cluster")
    func awayAndUnasked() async throws {
        let longest = TimeSpan.milliseconds(1_500)
        let (a, b) = (TestServer.makeDirectory(), TestServer.makeDirectory())
        var first = try await self.start("n1", a)
        var second = try await self.start("n2", b, seeds: [first], awayMax: longest)
        #expect(try await self.eventually { try self.record(of: second.server.node, at: first)?.state == .normal })
        try await self.noted(first)
        try await self.noted(second)
        let port = first.port
        try await second.stop(keepingData: true)
        try await Task.sleep(for: .milliseconds(1_700))
        try await first.stop(keepingData: true)
        second = try await self.start("n2", b, awayMax: longest)
        first = try await self.start("n1", a, port: port)
        do {
            try await second.server.waitUntilStopped()
            Issue.record("the node ended without a word")
        } catch ServerError.refused(let text) {
            #expect(text.contains("cluster 'gyre' kept running"), "\(text)")
        }
        await second.server.close()
        #expect(try first.status().process.presentSince != nil)
        try await first.stop()
        self.remove(b)
    }

    @Test("two nodes that swapped their addresses are the same two nodes")
    func swapped() async throws {
        let (a, b) = (TestServer.makeDirectory(), TestServer.makeDirectory())
        let first = try await self.start("n1", TestServer.makeDirectory())
        var second = try await self.start("n2", a, seeds: [first])
        var third = try await self.start("n3", b, seeds: [first])
        for _ in 0..<Self.rounds {
            let (nodes, ports) = ([second.server.node, third.server.node], [second.port, third.port])
            try await second.stop(keepingData: true)
            try await third.stop(keepingData: true)
            second = try await self.start("n2", a, seeds: [first], port: ports[1])
            third = try await self.start("n3", b, seeds: [first], port: ports[0])
            #expect([second.server.node, third.server.node] == nodes)
            let all = [first, second, third]
            #expect(
                try await self.eventually {
                    let sorted = try all.allSatisfy { server in
                        let one = try self.record(of: nodes[0], at: server)
                        let other = try self.record(of: nodes[1], at: server)
                        return one?.address.port == ports[1] && other?.address.port == ports[0]
                            && one?.liveness == .alive && other?.liveness == .alive
                    }
                    return try sorted && Set(all.map { try self.report(of: $0)?.ringHash }).count == 1
                })
        }
        try await second.stop()
        try await third.stop()
        try await first.stop()
    }

    @Test("a seed of another cluster takes nobody in")
    func wrongSeed() async throws {
        let first = try await self.start("n1", TestServer.makeDirectory())
        for _ in 0..<Self.rounds {
            let directory = TestServer.makeDirectory()
            let refused = try first.counter("handshakes_refused")
            let other = try await self.start("n2", directory, seeds: [first], cluster: "other")
            #expect(try await self.eventually { try first.counter("handshakes_refused") > refused })
            #expect(try self.report(of: first)?.members.count == 1)
            #expect(try self.report(of: other)?.members.count == 1)
            try await other.stop(keepingData: true)
            // Nor does the directory change sides.
            do {
                let moved = try await TestServer.start(directory: directory) { $0.name = "n2" }
                try await moved.stop()
                Issue.record("the directory of another cluster was opened")
            } catch ServerError.storage(let text) {
                #expect(text.contains("other") && text.contains("gyre"), "\(text)")
            }
            self.remove(directory)
        }
        try await first.stop()
    }
}
