import Foundation
import Testing

@Suite("gyre status about nodes that do not reach each other", .serialized, .timeLimit(.minutes(5)), .showsNodeLogs)
struct LinkCommandTests {
    /// Runs `body` with a directory that has the CAs `a` and `b`, and certificates of 24 hours from them.
    private func withCertificates(_ body: (String) async throws -> Void) async throws {
        let path = Command.makePath()
        defer { try? FileManager.default.removeItem(atPath: path) }
        let made = try await Command.script(
            """
            set -e; mkdir \(path); cd \(path); $GYRE certs init --dir a; $GYRE certs init --dir b
            for node in n1 n2 n3; do $GYRE certs node $node --days 1 --dir a; done
            $GYRE certs node n3 --days 1 --dir b; cat a/ca.pem b/ca.pem >both.pem; cp -rp a own
            """)
        try #require(made.code == 0, "\(made)")
        try await body(path)
    }

    private func start(_ name: String, _ files: String, _ more: [String] = []) async throws -> ServedNode {
        try await ServedNode.start(
            [
                "--name", name, "--tls-cert", "\(files)/\(name).pem", "--tls-key", "\(files)/\(name)-key.pem",
                "--tls-ca", "\(files)/ca.pem",
            ] + more)
    }

    /// The first status that has all of `texts`.
    @discardableResult
    private func status(_ node: String, ca: String? = nil, _ texts: String...) async throws -> String {
        let deadline = ContinuousClock.now + .seconds(60)
        while true {
            let status = try await Command.run(
                ["status", "--node", node, "--timeout", "5s"] + (ca.map { ["--tls-ca", $0] } ?? []))
            if texts.allSatisfy({ status.out.contains($0) }) { return status.out }
            try #require(ContinuousClock.now < deadline, "no \(texts) in \(status)")
            try await Task.sleep(for: .milliseconds(200))
        }
    }

    @Test("certificates of a day are healthy, and with a node on another CA nobody is down, from any side")
    func anotherAuthority() async throws {
        try await self.withCertificates { path in
            let first = try await self.start("n1", "\(path)/a")
            let second = try await self.start("n2", "\(path)/a", ["--seed", first.address])
            let third = try await self.start("n3", "\(path)/own", ["--seed", first.address])
            try await self.status(first.address, ca: "\(path)/a/ca.pem", "\nn2 ", "\nn3 ", "\nhealthy\n")
            #expect(try await Command.script("cp \(path)/b/ca.pem \(path)/b/n3* \(path)/own").code == 0)
            kill(third.pid, SIGHUP)
            let cause = " (the peer's certificate is not signed by a trusted CA"
            let (out, back) = ("n1, n2 cannot reach n3" + cause, "n3 cannot reach n1, n2" + cause)
            let seen = [
                try await self.status(first.address, ca: "\(path)/a/ca.pem", out, "\nn3     unreachable"),
                try await self.status(first.directory + "/admin.sock", out, "\nn3     unreachable"),
                try await self.status(
                    third.directory + "/admin.sock", back, "\nn1     unreachable", "\nn2     unreachable"),
                try await self.status(third.address, ca: "\(path)/both.pem", out, back),
            ]
            // The note about strict databases speaks of nodes that are down in general.
            for line in seen.flatMap({ $0.split(separator: "\n") }) where !line.hasPrefix("note: with more than") {
                #expect(!line.contains("down") && !line.contains("remove"), "\(line)")
            }
            #expect(try await Command.script("cp \(path)/a/ca.pem \(path)/a/n3* \(path)/own").code == 0)
            kill(third.pid, SIGHUP)
            try await self.status(second.address, ca: "\(path)/a/ca.pem", "\nhealthy\n")
        }
    }

    @Test("a certificate without the host's name is named as the cause, and so is a seed on another CA")
    func hostAndSeed() async throws {
        try await self.withCertificates { path in
            let first = try await self.start("n1", "\(path)/a")
            let second = try await self.start("n2", "\(path)/a", ["--seed", first.address, "--listen", "127.0.0.2:0"])
            let cause =
                "cannot establish a TLS connection to \(second.address): the certificate does not match the host name"
            try await self.status(first.address, ca: "\(path)/a/ca.pem", "n2 does not respond (\(cause)", "--host")
            let third = try await self.start("n3", "\(path)/b", ["--seed", first.address])
            try await self.status(
                third.address, ca: "\(path)/b/ca.pem",
                "n3 is refused by its seed \(first.address) (the peer's certificate")
            #expect(try await second.stop() == 0)
        }
    }

    @Test("a node says what its seed refuses it for, and that it waits for one that is down")
    func seeds() async throws {
        let first = try await ServedNode.start()
        let other = try await ServedNode.start(["--name", "n2", "--seed", first.address, "--cluster", "shop"])
        let text = try await self.status(
            other.address, "n2 is refused by its seed \(first.address) (",
            "but the node that contacted it belongs to 'shop'")
        #expect(!text.contains("add a node"), "\(text)")
        let held = try await ServedNode.start(["--name", "n3", "--seed", "127.0.0.1:1", "--hold"])
        try await held.waitForStatus("n3 cannot reach its seed 127.0.0.1:1 (connection refused)")
        try await first.waitForStatus("\nhealthy\n")
    }

    @Test("another cluster at a seed's address is named, and forgotten when that seed is back at another")
    func movedSeed() async throws {
        let first = try await ServedNode.start()
        let second = try await ServedNode.start(["--name", "n2", "--seed", first.address])
        try await self.status(second.address, "\nn1 ", "\nhealthy\n")
        #expect(try await first.stop() == 0)
        let stranger = try await ServedNode.start(["--cluster", "shop", "--listen", first.address])
        try await self.status(second.address, "belongs to cluster 'shop', but the node that contacted it")
        let moved = try await ServedNode.start(["--data", first.directory])
        try await self.status(second.address, "\nhealthy\n")
        withExtendedLifetime((first, second, stranger, moved)) {}
    }

    @Test("a node that gives a wrong address is told so on both sides")
    func wrongAddress() async throws {
        let first = try await ServedNode.start()
        let second = try await ServedNode.start(["--name", "n2", "--seed", first.address, "--advertise", "127.0.0.1:1"])
        try await self.status(
            second.directory + "/admin.sock", "(the seed does not connect back to 127.0.0.1:1; check ")
        try await first.waitForStatus(
            "n1 cannot reach n2 (the node is running but not listening at 127.0.0.1:1; check ")
        #expect(try await second.stop() == 0)
    }

    @Test("a zone that says nothing is not advised to be removed")
    func silentZone() async throws {
        let first = try await ServedNode.start(["--zone", "a"])
        let second = try await ServedNode.start(["--name", "n2", "--zone", "b", "--seed", first.address])
        try await self.status(first.address, "\nn2 ", "\nhealthy\n")
        kill(second.pid, SIGSTOP)
        defer { kill(second.pid, SIGCONT) }
        let text = try await self.status(
            first.directory + "/admin.sock",
            "n1 cannot reach n2 (no response): it may be down, or still serving clients")
        #expect(!text.contains("remove"), "\(text)")
    }
}
