import Foundation
import GyreBase
import GyreSecurity
import Testing

@Suite("The certificate that a server is given")
struct CertificateFilesTests {
    /// A CA, `n1.pem` and its key, and `other` ones of another cluster.
    private static func made() throws -> Workshop {
        let workshop = try Workshop()
        for (name, node) in [("", "n1"), ("other", "n9")] {
            let directory = CertificateDirectory(workshop.file(name))
            _ = try directory.makeAuthority(cluster: "shop", days: 10)
            _ = try directory.certify(.node, node, hosts: ["db1.example"], days: 5)
        }
        return workshop
    }

    private static func days(_ days: Double) -> WallTime {
        WallTime(milliseconds: UInt64((Date().timeIntervalSince1970 + days * 86_400) * 1_000))
    }

    private static func failure(
        _ workshop: Workshop, _ certificate: String = "n1.pem", _ key: String = "n1-key.pem", _ ca: String = "ca.pem",
        for use: CertificateFiles.Use = .server, now: WallTime? = nil
    ) -> CertificateFileError.Kind? {
        do throws(CertificateFileError) {
            _ = try CertificateFiles(workshop, certificate, key, ca).load(for: use, now: now)
            return nil
        } catch {
            #expect(error.description.hasPrefix(workshop.path) && !error.description.contains("\n"), "\(error)")
            #expect(!error.cause.isEmpty && !error.cure.isEmpty)
            return error.kind
        }
    }

    @Test("comes back as the bytes that were checked, with its names")
    func load() throws {
        let workshop = try Self.made()
        let loaded = try CertificateFiles(workshop, "n1.pem", "n1-key.pem", "ca.pem").load()
        #expect(loaded.name == CertifiedName(cluster: "shop", role: .node, name: "n1"))
        #expect(loaded.hosts == ["db1.example", "localhost", "127.0.0.1", "::1"])
        #expect(loaded.expires > Self.days(4.9) && loaded.expires < Self.days(5.1))
        #expect(loaded.chain.count == 1 && loaded.authorities.count == 1)
        #expect(CertifiedName(certificate: loaded.chain[0]) == loaded.name)
        #expect(CertifiedName(certificate: loaded.authorities[0]) == nil)
        #expect(
            CertifiedName(certificate: []) == nil
                && CertifiedName(certificate: Array(loaded.chain[0].dropLast())) == nil)
        try workshop.write(Data(loaded.chain[0]), to: "chain.der")
        try workshop.write(Data(loaded.key), to: "key.pem")
        try workshop.make(
            """
            test "$(openssl x509 -inform der -in chain.der -noout -pubkey)" = "$(openssl pkey -in key.pem -pubout)"
            """)
    }

    @Test("names nobody when it names two")
    func twoNames() throws {
        let workshop = try Workshop()
        for (names, expected) in [
            ("URI:gyre://a/node/b", CertifiedName(cluster: "a", role: .node, name: "b")),
            ("URI:gyre://a/node/b,URI:spiffe://a/b", CertifiedName(cluster: "a", role: .node, name: "b")),
            ("URI:gyre://a/node/b,URI:gyre://a/node/c", nil), ("URI:gyre://a/node/b,URI:gyre://a/user/b", nil),
            ("DNS:gyre://a/node/b", nil), ("DNS:a.example", nil),
        ] {
            try workshop.make(
                """
                openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:prime256v1 -nodes -keyout k -out c -outform der \
                -subj /CN=a -addext "subjectAltName=\(names)"
                """)
            #expect(CertifiedName(certificate: Array(try workshop.bytes("c"))) == expected, "\(names)")
        }
    }

    @Test("is refused with the reason")
    func refused() throws {
        let workshop = try Self.made()
        try workshop.make(
            """
            : >empty; head -c 3000 /dev/urandom >garbage; chmod 600 empty garbage; mkdir folder; mkfifo pipe; chmod 600 pipe
            head -c 300 n1.pem >cut; sed 's/^M/!/' n1.pem >damaged; openssl x509 -in n1.pem -outform der -out n1.der
            (echo -----BEGIN CERTIFICATE-----; head -c 300 /dev/urandom | base64 -w 64; echo -----END CERTIFICATE-----) >random
            openssl pkey -in n1-key.pem -aes256 -passout pass:x -out locked; chmod 600 locked
            openssl ec -in n1-key.pem -aes256 -passout pass:x -out locked-too; chmod 600 locked-too
            cat other/n9.pem n1.pem >swapped
            """)
        _ = try CertificateDirectory(workshop.path).certify(.user, "ada", hosts: [], days: 5)
        typealias Kind = CertificateFileError.Kind
        let cases: [(String, String, String, Kind?)] = [
            ("n1.pem", "n1-key.pem", "ca.pem", nil), ("n1.pem", "other/n9-key.pem", "ca.pem", .mismatch),
            ("swapped", "n1-key.pem", "ca.pem", .mismatch), ("n1.pem", "n1-key.pem", "other/ca.pem", .untrusted),
            ("n1.pem", "n1-key.pem", "n1.pem", .untrusted), ("ada.pem", "ada-key.pem", "ca.pem", .unsuitable),
            ("none", "n1-key.pem", "ca.pem", .unreadable), ("n1.pem", "none", "ca.pem", .unreadable),
            ("folder", "n1-key.pem", "ca.pem", .unreadable), ("n1.pem", "folder", "ca.pem", .unreadable),
            ("n1.pem", "pipe", "ca.pem", .unreadable), ("n1.pem", "n1-key.pem", "folder", .unreadable),
            ("empty", "n1-key.pem", "ca.pem", .malformed), ("n1.pem", "empty", "ca.pem", .malformed),
            ("n1.pem", "n1-key.pem", "empty", .malformed), ("garbage", "n1-key.pem", "ca.pem", .malformed),
            ("n1.pem", "garbage", "ca.pem", .malformed), ("cut", "n1-key.pem", "ca.pem", .malformed),
            ("damaged", "n1-key.pem", "ca.pem", .malformed), ("random", "n1-key.pem", "ca.pem", .malformed),
            ("n1.der", "n1-key.pem", "ca.pem", .malformed), ("n1-key.pem", "n1-key.pem", "ca.pem", .malformed),
            ("n1.pem", "locked", "ca.pem", .malformed), ("n1.pem", "locked-too", "ca.pem", .malformed),
        ]
        for (certificate, key, ca, kind) in cases {
            #expect(Self.failure(workshop, certificate, key, ca) == kind, "\(certificate) \(key) \(ca)")
        }
        #expect(Self.failure(workshop, "ada.pem", "ada-key.pem", for: .client) == nil)
        #expect(Self.failure(workshop, now: Self.days(-1)) == .notYetValid)
        #expect(Self.failure(workshop, now: Self.days(-0.002)) == nil)
        #expect(Self.failure(workshop, now: Self.days(6)) == .expired)
    }

    @Test("needs a key that nobody else can read")
    func hidden() throws {
        let workshop = try Self.made()
        for (mode, kind) in [
            (0o600, nil), (0o400, nil), (0o440, nil), (0o640, nil), (0o644, .exposed), (0o604, .exposed),
            (0o660, .exposed),
            (0o602, .exposed),
        ] as [(Int, CertificateFileError.Kind?)] {
            try workshop.setMode(mode, of: "n1-key.pem")
            #expect(Self.failure(workshop) == kind, "\(String(mode, radix: 8))")
        }
        // Only root can give a file away.
        guard geteuid() == 0 else { return }
        for (owner, mode, kind) in [
            ("0:54321", 0o600, nil), ("0:54321", 0o640, .exposed), ("54321:0", 0o600, .exposed),
        ] as [(String, Int, CertificateFileError.Kind?)] {
            try workshop.make("chown \(owner) n1-key.pem")
            try workshop.setMode(mode, of: "n1-key.pem")
            #expect(Self.failure(workshop) == kind, "\(owner) \(String(mode, radix: 8))")
        }
    }

    @Test("may be one that people bring, whatever made its key and its file")
    func ownCertificates() throws {
        let workshop = try Workshop()
        let cases: [(String, CertificateFileError.Kind?)] = [
            ("openssl genrsa -traditional -out k 2048", nil), ("openssl genrsa -out k 2048", nil),
            ("openssl genpkey -algorithm rsa -pkeyopt rsa_keygen_bits:3072 -out k", nil),
            ("openssl ecparam -name prime256v1 -genkey -out k", nil),
            ("openssl ecparam -name secp384r1 -genkey -noout -out k", nil),
            ("openssl genpkey -algorithm ec -pkeyopt ec_paramgen_curve:P-256 -out k", nil),
            ("openssl genpkey -algorithm ed25519 -out k", .malformed), ("openssl genrsa -out k 1024", .malformed),
        ]
        for (script, kind) in cases {
            try workshop.make(
                """
                \(script); chmod 600 k
                openssl req -x509 -key k -out c -subj /CN=own -days 30 -addext subjectAltName=DNS:own.example
                # As some editors and tools leave them.
                (printf '\\357\\273\\277'; openssl x509 -in c -text; cat c) | sed 's/$/\\r/' >windows
                sed 's/$/\\r/' k >windows-key; chmod 600 windows-key
                openssl genpkey -algorithm ec -pkeyopt ec_paramgen_curve:P-256 | cat - k >two-keys; chmod 600 two-keys
                (grep BEGIN c; grep -v CERT c | tr -d '\\n'; echo; grep END c) >one-line
                sed 's/.*/  & /' c >indented; iconv -t UTF-16 c >wide; (printf 'Gr\\374n\\n'; cat c) >latin1
                openssl x509 -in c -addtrust serverAuth -out trusted
                """)
            for (certificate, key) in [("c", "k"), ("windows", "windows-key"), ("one-line", "k")] {
                #expect(Self.failure(workshop, certificate, key, "c") == kind, "\(script): \(certificate) \(key)")
            }
            guard kind == nil else { continue }
            for saved in ["indented", "wide", "latin1", "trusted"] {
                #expect(Self.failure(workshop, saved, "k", saved) == nil, "\(script): \(saved)")
            }
            #expect(Self.failure(workshop, "c", "two-keys", "c") == nil, "\(script)")
            let loaded = try CertificateFiles(workshop, "windows", "windows-key", "c").load()
            #expect(loaded.name == nil && loaded.hosts == ["own.example"])
        }
    }

    @Test("must lead to a CA that has signed itself, over those that are in its file")
    func chain() throws {
        let workshop = try Workshop()
        try workshop.make(
            """
            new() {
                name=$1; shift
                openssl req -newkey ec -pkeyopt ec_paramgen_curve:prime256v1 -nodes -keyout $name.key -subj /CN=$name "$@"
            }
            new root -x509 -days 2 -out root.pem
            echo 'basicConstraints=critical,CA:true' >ca.ext; echo 'subjectAltName=DNS:a.example' >leaf.ext
            new middle -out middle.csr; new leaf -out leaf.csr
            openssl x509 -req -in middle.csr -CA root.pem -CAkey root.key -CAcreateserial -days 30 -extfile ca.ext -out middle.pem
            openssl x509 -req -in leaf.csr -CA middle.pem -CAkey middle.key -CAcreateserial -days 30 -extfile leaf.ext -out leaf.pem
            cat leaf.pem middle.pem >full.pem; cat middle.pem root.pem >both.pem; chmod 600 *.key
            """)
        #expect(Self.failure(workshop, "full.pem", "leaf.key", "root.pem") == nil)
        #expect(Self.failure(workshop, "leaf.pem", "leaf.key", "both.pem") == nil)
        #expect(Self.failure(workshop, "leaf.pem", "leaf.key", "root.pem") == .untrusted)
        #expect(Self.failure(workshop, "full.pem", "leaf.key", "middle.pem") == .untrusted)
        // The root ends first, and what ends first counts.
        let loaded = try CertificateFiles(workshop, "full.pem", "leaf.key", "root.pem").load()
        #expect(loaded.chain.count == 2 && loaded.expires < Self.days(2.1))
        #expect(Self.failure(workshop, "full.pem", "leaf.key", "root.pem", now: Self.days(3)) == .expired)
        let system = "/etc/ssl/certs/ca-certificates.crt"
        guard FileManager.default.fileExists(atPath: system) else { return }
        try workshop.make("cat \(system) root.pem >all.pem")
        #expect(Self.failure(workshop, "full.pem", "leaf.key", "all.pem") == nil)
    }

    @Test("is read again only when a file has changed, also behind links as Kubernetes has them")
    func changes() throws {
        let workshop = try Self.made()
        try workshop.make("mkdir 1; mv *.pem 1; ln -s 1 now; for f in 1/*; do ln -s now/${f#1/} .; done")
        let files = CertificateFiles(workshop, "n1.pem", "n1-key.pem", "ca.pem")
        let first = try files.load()
        #expect(try files.loadIfChanged(since: first.digest) == nil)
        _ = try CertificateDirectory(workshop.file("1")).certify(.node, "n1", hosts: [], days: 5)
        let second = try #require(try files.loadIfChanged(since: first.digest))
        #expect(second.chain != first.chain && second.digest != first.digest)
        try workshop.make("cp -r 1 2; ln -sfn 2 now")
        #expect(try files.loadIfChanged(since: second.digest) == nil)
        _ = try CertificateDirectory(workshop.file("2")).renewAuthority(cluster: nil, days: 5)
        #expect(try files.loadIfChanged(since: second.digest)?.authorities.count == 2)
        try workshop.write("", to: "2/n1-key.pem")
        #expect(throws: CertificateFileError.self) { try files.loadIfChanged(since: second.digest) }
    }

    @Test("never finds a key missing while it is renewed")
    func renewedWhileRead() async throws {
        let workshop = try Self.made()
        let (files, directory) = (
            CertificateFiles(workshop, "n1.pem", "n1-key.pem", "ca.pem"), CertificateDirectory(workshop.path)
        )
        async let renewals: Void = { for _ in 0..<50 { _ = try directory.certify(.node, "n1", hosts: [], days: 5) } }()
        for _ in 0..<200 { _ = try files.load() }
        try await renewals
        withExtendedLifetime(workshop) {}
    }
}
