import Foundation
import Testing

@Suite("Files as people save them", .serialized, .showsNodeLogs)
struct SavedFileTests {
    private static func check(_ lines: String) async throws -> Command.Outcome {
        try await Command.run(
            ["serve", "--config", "-", "--check"], input: Data("name: n1\ndata: /tmp/unused\n\(lines)\n".utf8))
    }

    @Test(
        "spellings are taken",
        arguments: [
            "auth: true\nsloppy: false\nscripts: No\ntls: false\naudit: /tmp/a\naudit-keys: True\nhold: yes",
            """
            anti-entropy: false\naway-max: false\nreplace-after: 'OFF'\nslow: false\nhttp: false\nresp: \
            ''\nadvertise: None
            """,
            "seed: a:1, b:2", "seed: [a, 10.0.0.1, '[::1]']", "log-level: INFO",
            "listen: 0.0.0.0\nadvertise: a\nauth: off\ntls: off",
            "log-level: warn\ndurability: Always\nscrub: 1h30m\nhints: 1.5GiB\naway-max: 2 weeks",
        ])
    func taken(lines: String) async throws {
        let outcome = try await Self.check(lines)
        #expect(outcome.code == 0 && outcome.error.isEmpty, "\(outcome.error)")
    }

    @Test(
        "what is read shows in the refusal, and what is unclear is refused",
        arguments: [
            ("listen: 10.1.2.3\nresp: 7400", "listen and resp are both set to 10.1.2.3:7400"),
            ("listen: 7500\nhttp: ':7500'", "listen and http are both set to 127.0.0.1:7500"),
            ("tls: true", "you must also set --tls-cert"), ("seed: a:1, b:0", "seed b:0 needs"),
            ("seed: 7400", "not '7400'"), ("seed: 10.0.0.1.7400", "not '10.0.0.1.7400'"), ("seed: '::1'", "not '::1'"),
            ("seed: false", "not 'false'"), ("resp: true", "not 'true'"), ("resp: 65536", "not '65536'"),
            ("listen: off", "not 'off'"), ("audit: true", "a file path"), ("hold: maybe", "on or off"),
            ("zone:\u{A0}a\nweight: 1", "line 3: found a no-break space"), ("auth: ''", "auth must be"),
            ("scrub: false", "a duration"), ("scrub: 1h30", "a duration"),
            ("scrub: 1M", "a duration"),
            ("scrub: 30m1h", "a duration"), ("scrub: 1,5h", "a duration"), ("scrub: 0h0m", "a duration"),
        ])
    func refused(lines: String, words: String) async throws {
        let outcome = try await Self.check(lines)
        #expect(outcome.code == 64 && outcome.error.contains(words), "\(outcome.error)")
    }

    @Test("a time has the length that it says")
    func times() async throws {
        let node = try await ServedNode.start()
        for (text, seconds) in [
            ("1h30m", 5_400), ("1d 2H 3 min 4s", 93_784), ("1.5h", 5_400), ("2w", 1_209_600), ("90", 90),
        ] {
            let set = try await node.gyre(["bucket", "set", "b", "conflicts=lww", "ttl=\(text)"])
            let shown = try await node.gyre(["bucket", "show", "b"])
            #expect(shown.out.contains(" \(seconds)s\n"), "\(text): \(set.error) \(shown.out)")
        }
    }

    @Test("the check reads the certificate, and the CA that is exported for commands stops no node")
    func certificates() async throws {
        let outcome = try await Command.inDirectory(
            """
            check() { $GYRE serve --name ${name:-n1} --data data --check "$@" 2>&1; echo "exit $?"; }
            check --tls-cert certs/n1.pem --tls-key certs/n1-key.pem --tls-ca certs/ca.pem
            $GYRE certs init >/dev/null && $GYRE certs node n1 >/dev/null || exit
            (name=n2; check --tls-cert certs/n1.pem --tls-key certs/n1-key.pem --tls-ca certs/ca.pem)
            export GYRE_TLS_CA=certs/ca.pem
            check
            check --tls-cert certs/n1.pem --tls-key certs/n1-key.pem
            check --tls require
            printf 'tls-cert: certs/n1.pem\\ntls-key: certs/n1-key.pem\\ntls-ca: certs/ca.pem\\n' >gyre.yaml
            GYRE_TLS_CA=system check --config gyre.yaml
            """)
        let expected = [
            "n1-key.pem: cannot be read", "exit 64", "is a certificate for", "exit 64", "GYRE_TLS_CA is ignored", "ok",
            "exit 0", "ok", "exit 0", "because GYRE_TLS_CA is set", "exit 64", "ok", "exit 0",
        ]
        let lines = outcome.out.split(separator: "\n")
        #expect(lines.count == expected.count && zip(lines, expected).allSatisfy { $0.contains($1) }, "\(outcome)")
    }

    @Test("a mistake in the file for clients is named, but keeps nobody from the node's own socket")
    func clientFile() async throws {
        let node = try await ServedNode.start()
        let file = node.directory + "/client.yaml"
        let named = ["GYRE_CLIENT_CONFIG": file]
        let keys = ["keys", "--timeout", "5s"]
        #expect(try await Command.run(keys, environment: named).code == 74)
        try "node: \(node.address)\n".write(toFile: file, atomically: true, encoding: .utf8)
        let misspelt = try await Command.run(keys, environment: named)
        #expect(misspelt.code == 64 && misspelt.error.contains("did you mean 'nodes'?"), "\(misspelt.error)")
        #expect(try await Command.run(keys + ["--node", node.directory + "/admin.sock"], environment: named).code == 0)
        try "nodes: 127.0.0.1:1, \(node.address)\r\n".write(toFile: file, atomically: true, encoding: .utf16)
        #expect(try await Command.run(keys, environment: named).code == 0)
    }
}
