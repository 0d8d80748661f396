import Foundation
import GyreSecurity
import Testing

@Suite("Certificates that Gyre makes")
struct CertificateDirectoryTests {
    private static func verify(_ workshop: Workshop, _ options: String) throws -> Bool {
        try workshop.run("openssl verify -x509_strict -CAfile ca.pem \(options)").code == 0
    }

    private static func made(_ cluster: String = "shop") throws -> (Workshop, CertificateDirectory) {
        let workshop = try Workshop()
        let directory = CertificateDirectory(workshop.path)
        _ = try directory.makeAuthority(cluster: cluster, days: 10)
        return (workshop, directory)
    }

    @Test("openssl takes them for the hosts and uses that they are made for, and for no others")
    func openssl() throws {
        let (workshop, directory) = try Self.made()
        let node = try directory.certify(.node, "n1", hosts: ["DB1.example", "10.0.0.1", "fd00::1"], days: 5)
        _ = try directory.certify(.user, "ada", hosts: [], days: 5)
        #expect(node.facts.hosts == ["db1.example", "10.0.0.1", "fd00::1", "localhost", "127.0.0.1", "::1"])
        for (options, isFine) in [
            ("-purpose sslserver -verify_hostname db1.example n1.pem", true),
            ("-purpose sslserver -verify_hostname localhost n1.pem", true),
            ("-purpose sslserver -verify_hostname db2.example n1.pem", false),
            ("-purpose sslserver -verify_ip 10.0.0.1 n1.pem", true), ("-purpose sslserver -verify_ip ::1 n1.pem", true),
            ("-purpose sslserver -verify_ip 10.0.0.2 n1.pem", false), ("-purpose sslclient n1.pem", true),
            ("-purpose sslclient ada.pem", true), ("-purpose sslserver ada.pem", false),
            ("-attime $(date -d '+6 days' +%s) n1.pem", false), ("-attime $(date -d '-4 minutes' +%s) n1.pem", true),
        ] { #expect(try Self.verify(workshop, options) == isFine, "\(options)") }
        #expect(try workshop.run("openssl x509 -in n1.pem -noout -text").text.contains("URI:gyre://shop/node/n1"))
    }

    @Test("the keys are for their owner alone")
    func modes() throws {
        let workshop = try Workshop()
        let directory = CertificateDirectory(workshop.file("a/certs/"))
        _ = try directory.makeAuthority(cluster: "shop", days: 10)
        _ = try directory.certify(.node, "n1", hosts: [], days: 5)
        #expect(try workshop.mode("a/certs") == 0o700)
        for name in ["ca-key.pem", "n1-key.pem"] { #expect(try workshop.mode("a/certs/" + name) == 0o600, "\(name)") }
        let files = try FileManager.default.contentsOfDirectory(atPath: workshop.file("a/certs")).sorted()
        #expect(files == ["ca-key.pem", "ca.pem", "n1-key.pem", "n1.pem"])
    }

    @Test("a CA that is there stays as it is")
    func noOverwriting() throws {
        let (workshop, directory) = try Self.made()
        let before = try [workshop.bytes("ca.pem"), workshop.bytes("ca-key.pem")]
        #expect(throws: CertificateMakingError.self) { try directory.makeAuthority(cluster: "other", days: 10) }
        #expect(throws: CertificateMakingError.self) { try directory.renewAuthority(cluster: "other", days: 10) }
        try FileManager.default.removeItem(atPath: workshop.file("ca.pem"))
        // Somebody may look for it yet.
        #expect(throws: CertificateMakingError.self) { try directory.makeAuthority(cluster: "other", days: 10) }
        try workshop.write(before[0], to: "ca.pem")
        #expect(try [workshop.bytes("ca.pem"), workshop.bytes("ca-key.pem")] == before)
    }

    @Test("a new CA and the old one are trusted side by side until the old one is dropped")
    func renewedAuthority() throws {
        let (workshop, directory) = try Self.made()
        _ = try directory.certify(.node, "n1", hosts: [], days: 5)
        try workshop.make("cp ca.pem old-ca.pem; cp n1.pem old.pem; cp n1-key.pem old-key.pem")
        let made = try directory.renewAuthority(cluster: nil, days: 20)
        #expect(made.olderAuthorities == 1 && made.facts.authorityOf == "shop")
        #expect(try Self.verify(workshop, "old.pem"))
        _ = try directory.certify(.node, "n1", hosts: [], days: 5)
        #expect(try Self.verify(workshop, "n1.pem"))
        #expect(try workshop.run("openssl verify -CAfile old-ca.pem n1.pem").code != 0)
        for (certificate, key) in [("old.pem", "old-key.pem"), ("n1.pem", "n1-key.pem")] {
            _ = try CertificateFiles(workshop, certificate, key, "ca.pem").load()
        }
        #expect(try directory.dropOldAuthorities().olderAuthorities == 0)
        #expect(try !Self.verify(workshop, "old.pem"))
        #expect(try Self.verify(workshop, "n1.pem"))
        _ = try directory.certify(.node, "n2", hosts: [], days: 5)
        #expect(try Self.verify(workshop, "n2.pem"))
    }

    @Test("a renewal that was interrupted after the first file leaves a CA that signs")
    func interrupted() throws {
        let (workshop, directory) = try Self.made()
        try workshop.make("cp ca-key.pem old-key.pem")
        _ = try directory.renewAuthority(cluster: nil, days: 20)
        try workshop.make("mv old-key.pem ca-key.pem")
        _ = try directory.certify(.node, "n1", hosts: [], days: 5)
        #expect(try Self.verify(workshop, "n1.pem"))
    }

    @Test("a renewed certificate has a new key and the same hosts, unless others are given")
    func renewedNode() throws {
        let (workshop, directory) = try Self.made()
        let first = try directory.certify(.node, "n1", hosts: ["db1.example"], days: 5)
        let key = try workshop.bytes("n1-key.pem")
        let second = try directory.certify(.node, "n1", hosts: [], days: 7)
        #expect(second.facts.hosts == first.facts.hosts && second.facts.expires > first.facts.expires)
        #expect(try workshop.bytes("n1-key.pem") != key)
        #expect(try workshop.run("grep -c BEGIN n1-key.pem").text == "1\n")
        let third = try directory.certify(.node, "n1", hosts: ["10.0.0.9"], days: 5)
        #expect(third.facts.hosts == ["10.0.0.9", "localhost", "127.0.0.1", "::1"])
        #expect(try CertificateFiles(workshop, "n1.pem", "n1-key.pem", "ca.pem").load().name?.name == "n1")
    }

    @Test("no certificate outlives its CA")
    func capped() throws {
        let (workshop, directory) = try Self.made()
        defer { withExtendedLifetime(workshop) {} }
        let node = try directory.certify(.node, "n1", hosts: [], days: 365)
        #expect(try node.facts.expires == CertificateFacts.all(in: directory.authorities)[0].expires)
    }

    @Test("names of any text come back as they were")
    func names() throws {
        let cluster = String(repeating: "ü", count: 31) + "/"
        let (workshop, directory) = try Self.made(cluster)
        let made = try directory.certify(.user, "a b/ü'", hosts: [], days: 5)
        #expect(made.facts.name == CertifiedName(cluster: cluster, role: .user, name: "a b/ü'"))
        #expect(made.certificate == workshop.file("a%20b%2F%C3%BC%27.pem"))
        #expect(try workshop.run("openssl verify -x509_strict -CAfile ca.pem a*%27.pem").code == 0)
    }

    @Test("files of another name are not replaced")
    func clashes() throws {
        let (workshop, directory) = try Self.made()
        _ = try directory.certify(.node, "n1", hosts: [], days: 5)
        let before = try workshop.run("cat *").text
        for (role, name) in [
            (CertifiedName.Role.node, "ca"), (.node, "ca-key"), (.user, "n1"), (.node, "n1-key"), (.user, "n1-key"),
        ] {
            #expect(throws: CertificateMakingError.self, "\(name)") {
                try directory.certify(role, name, hosts: [], days: 5)
            }
        }
        #expect(try workshop.run("cat *").text == before)
        _ = try directory.certify(.node, "a-key", hosts: [], days: 5)
        #expect(throws: CertificateMakingError.self) { try directory.certify(.node, "a", hosts: [], days: 5) }
    }

    @Test(
        "what is no host is refused",
        arguments: ["", "db:7400", "10.0.0.300", "a..b", "a b", "http://db", "[::1]", "dü", "*", "*.", "a/b", "-\n"])
    func hosts(_ host: String) throws {
        let (workshop, directory) = try Self.made()
        defer { withExtendedLifetime(workshop) {} }
        let error = #expect(throws: CertificateMakingError.self) {
            try directory.certify(.node, "n1", hosts: [host], days: 5)
        }
        #expect(error?.description.contains("invalid host") == true)
    }

    @Test("without a CA, the message says how to make one")
    func noAuthority() throws {
        let workshop = try Workshop()
        for path in [workshop.path, workshop.file("none")] {
            let error = #expect(throws: CertificateMakingError.self) {
                try CertificateDirectory(path).certify(.node, "n1", hosts: [], days: 5)
            }
            #expect(error?.isWrongUse == true && error?.description.contains("gyre certs init") == true)
        }
    }
}
