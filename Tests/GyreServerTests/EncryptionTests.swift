import Foundation
import GyreClient
import GyreMembership
import GyreMessages
import GyreSecurity
import GyreServer
import GyreTLS
import TestServer
import Testing

/// A CA with certificates for nodes `test` to `test3` and the user `ada`, and one of a stranger; in a directory of its own.
final class TestCertificates {
    let path = NSTemporaryDirectory() + "gyre-certificates-\(UInt64.random(in: 0 ... .max))"

    init(nodes: [String] = ["test", "test2", "test3"]) throws {
        let directory = CertificateDirectory(self.path)
        _ = try directory.makeAuthority(cluster: "gyre", days: 30)
        for node in nodes { _ = try directory.certify(.node, node, hosts: [], days: 30) }
        _ = try directory.certify(.user, "ada", hosts: [], days: 30)
    }

    deinit { try? FileManager.default.removeItem(atPath: self.path) }

    var authority: String { self.path + "/ca.pem" }

    func settings(_ name: String, _ mode: String = "require") -> TLSSettings {
        var settings = TLSSettings(
            CertificateFiles(
                certificate: "\(self.path)/\(name).pem", key: "\(self.path)/\(name)-key.pem",
                authorities: self.authority))
        settings.mode = TLSMode(rawValue: mode) ?? .require
        return settings
    }

    func client(_ user: String? = nil) -> ClientOptions {
        var options = ClientOptions()
        options.timeout = .seconds(5)
        options.tls = TLSOptions(
            authorities: self.authority, certificate: user.map { "\(self.path)/\($0).pem" },
            key: user.map { "\(self.path)/\($0)-key.pem" })
        return options
    }
}

@Suite(.timeLimit(.minutes(3))) struct EncryptionTests {
    private func start(
        _ certificates: TestCertificates, _ modes: [String?]
    ) async throws -> [TestServer] {
        var servers: [TestServer] = []
        for (index, mode) in modes.enumerated() {
            let seed = servers.first?.server.listen
            servers.append(
                try await TestServer.start {
                    ($0.replicas, $0.reads, $0.writes) = (modes.count, modes.count, modes.count)
                    $0.name = index == 0 ? "test" : "test\(index + 1)"
                    if let mode { $0.tls = certificates.settings($0.name, mode) }
                    $0.seeds = seed.map { [$0] } ?? []
                })
        }
        return servers
    }

    /// Whether a write on all nodes comes about, which takes links between all of them.
    private func works(_ server: TestServer, _ options: ClientOptions) async throws -> Bool {
        let client = try GyreClient(nodes: [server.address], options: options)
        defer { Task { await client.close() } }
        for _ in 0..<600 {
            do {
                try await client.put(bucket: "b", key: "k", value: "v")
                return try await client.get(bucket: "b", key: "k", as: String.self) == "v"
            } catch { try await Task.sleep(for: .milliseconds(50)) }
        }
        return false
    }

    @Test func nodesAndClientsSpeakOverEncryptedConnectionsAlone() async throws {
        let certificates = try TestCertificates()
        let servers = try await self.start(certificates, ["require", "require", "require"])
        #expect(try await self.works(servers[0], certificates.client()))
        var plain = ClientOptions()
        plain.timeout = .seconds(1)
        let client = try GyreClient(nodes: [servers[0].address], options: plain)
        let error = await #expect(throws: GyreError.self) { try await client.put(bucket: "b", key: "k", value: "v") }
        #expect(error?.message.contains("accepts only TLS connections") ?? false, "\(error?.message ?? "")")
        await client.close()
        for server in servers { try await server.stop() }
    }

    @Test(
        arguments: [["prefer", "prefer"], [nil, "prefer"], ["prefer", nil], ["prefer", "require"]] as [[String?]])
    func whereItIsPreferredNodesFindAWayToEachOther(_ modes: [String?]) async throws {
        let certificates = try TestCertificates()
        let servers = try await self.start(certificates, modes)
        var plain = ClientOptions()
        plain.timeout = .seconds(5)
        let place = modes[0] == "prefer" ? 0 : 1
        #expect(try await self.works(servers[place], certificates.client()))
        if !modes.contains("require") { #expect(try await self.works(servers[place], plain)) }
        for server in servers { try await server.stop() }
    }

    @Test func aUsersCertificateNeverMakesANode() async throws {
        let certificates = try TestCertificates()
        let servers = try await self.start(certificates, ["require"])
        await #expect(throws: ServerError.self, "a node refuses to start with it") {
            let server = try await TestServer.start {
                $0.name = "ada"
                $0.tls = certificates.settings("ada")
            }
            try await server.stop()
        }
        for server in servers { try await server.stop() }
    }

    @Test func aRenewedAuthorityAndCertificateAreTakenUnderLoad() async throws {
        let certificates = try TestCertificates(nodes: ["test"])
        let servers = try await self.start(certificates, ["require"])
        let directory = CertificateDirectory(certificates.path)
        var failures = 0
        func use(_ seconds: Int) async throws {
            let end = ContinuousClock.now + .seconds(seconds)
            while ContinuousClock.now < end {
                // A connection of its own each time, as that is what meets the files.
                let client = try GyreClient(nodes: [servers[0].address], options: certificates.client())
                do { try await client.put(bucket: "b", key: "k", value: "v") } catch { failures += 1 }
                await client.close()
            }
        }
        let before = try #require(servers[0].server.tls?.expires)
        _ = try directory.renewAuthority(cluster: nil, days: 40)
        try await use(1)
        _ = try directory.certify(.node, "test", hosts: [], days: 35)
        servers[0].server.tls?.renewSoon()
        try await use(2)
        _ = try directory.dropOldAuthorities()
        servers[0].server.tls?.renewSoon()
        try await use(2)
        #expect(failures == 0)
        #expect(try #require(servers[0].server.tls?.expires) > before)
        // What cannot be used changes nothing.
        try Data("garbage".utf8).write(to: URL(fileURLWithPath: certificates.path + "/test.pem"))
        servers[0].server.tls?.renewSoon()
        try await use(1)
        #expect(failures == 0)
        for server in servers { try await server.stop() }
    }

    @Test func aClientReadsCertificatesAsPeopleSaveThem() async throws {
        let certificates = try TestCertificates(nodes: ["test"])
        let stranger = try TestCertificates(nodes: [])
        let server = try await self.start(certificates, ["require"])[0]
        let first = try String(contentsOfFile: stranger.authority, encoding: .utf8)
        let own = try String(contentsOfFile: certificates.authority, encoding: .utf8)
        let bundles = [
            "\u{FEFF}" + own.replacing("\n", with: "\r\n"), "  " + own.replacing("\n", with: " \n  "),
            own.replacing("CERTIFICATE", with: "TRUSTED CERTIFICATE"),
            own.replacing("CERTIFICATE", with: "X509 CERTIFICATE"),
        ]
        for bundle in bundles {
            try Data((first + bundle).utf8).write(to: URL(fileURLWithPath: certificates.path + "/bundle.pem"))
            var options = certificates.client()
            options.tls = TLSOptions(authorities: certificates.path + "/bundle.pem")
            let client = try GyreClient(nodes: [server.address], options: options)
            await #expect(throws: Never.self, "\(bundle)") { try await client.put(bucket: "b", key: "k", value: "v") }
            await client.close()
        }
        try await server.stop()
    }
}
