import Foundation
import Testing

@Suite("Commands for certificates", .serialized)
struct CertsCommandTests {
    @Test("three commands make a CA and certificates that openssl takes, and each names the next")
    func three() async throws {
        let outcome = try await Command.inDirectory(
            """
            set -e
            $GYRE certs init --cluster shop; $GYRE certs node n1 --host db.example; $GYRE certs user ada
            openssl verify -CAfile certs/ca.pem -verify_hostname db.example certs/n1.pem
            openssl verify -CAfile certs/ca.pem -purpose sslclient certs/ada.pem
            $GYRE certs show certs/*
            """)
        #expect(outcome.code == 0 && outcome.error.isEmpty, "\(outcome)")
        for text in [
            "next    gyre certs node n1 --host",
            "wrote   certs/n1.pem\n        certs/n1-key.pem (private key, keep it secret)\n",
            "subject gyre://shop/node/n1\nhosts   db.example, localhost, 127.0.0.1, ::1\nissuer  'shop CA ",
            "gyre serve --name n1 --cluster shop --tls-cert n1.pem --tls-key n1-key.pem",
            "file    certs/ada.pem\nsubject gyre://shop/user/ada\nissuer",
            "subject the CA of cluster shop\nissuer  'shop CA ", "' (self-signed)\n",
        ] { #expect(outcome.out.contains(text), "\(text)") }
    }

    @Test("a program gets the same as JSON")
    func json() async throws {
        let made = try await Command.inDirectory("$GYRE certs init --json >ca; $GYRE certs node n1 --days 30 --json")
            .json
        #expect(made["certificate"] as? String == "certs/n1.pem" && made["key"] as? String == "certs/n1-key.pem")
        #expect(made["name"] as? String == "gyre://gyre/node/n1" && made["ca"] as? Bool == false)
        #expect(made["hosts"] as? [String] == ["localhost", "127.0.0.1", "::1"])
        let shown = try await Command.inDirectory(
            "$GYRE certs init --dir 'a b' >out; $GYRE certs show --json 'a b/ca.pem'"
        ).json
        #expect((shown["certificates"] as? [[String: Any]])?.first?["ca"] as? Bool == true)
        let refused = try await Command.inDirectory("$GYRE certs user ada --json")
        #expect(try refused.code == 64 && refused.json["error"] as? String == "badRequest", "\(refused)")
    }

    @Test(
        "what makes no sense is wrong usage, and says what would",
        arguments: [
            ("$GYRE certs node n1", "gyre certs init"), ("$GYRE certs init --days 0", "--days"),
            ("$GYRE certs node 'n 1'", "A-Z a-z"), ("$GYRE certs init --cluster ''", "1 to 64 bytes"),
            ("$GYRE certs init >out; $GYRE certs init", "--renew"),
            ("$GYRE certs init --drop-old --renew", "--drop-old"),
            ("$GYRE certs init >out; $GYRE certs node n1 --host db:1", "without a port"),
            ("$GYRE certs init --renew", "gyre certs init"), ("$GYRE certs", "no subcommand was given"),
        ])
    func refused(_ script: String, _ words: String) async throws {
        let outcome = try await Command.inDirectory(script)
        #expect(outcome.code == 64 && outcome.error.contains(words) && outcome.out.isEmpty, "\(outcome)")
    }

    @Test("what cannot be read is an error of input")
    func unreadable() async throws {
        for script in ["$GYRE certs show none", "echo x >f; $GYRE certs show f"] {
            let outcome = try await Command.inDirectory(script)
            #expect(outcome.code == 74 && outcome.error.split(separator: "\n").count == 1, "\(script): \(outcome)")
        }
    }
}

extension Command {
    /// Runs a script in a directory of its own, with the executable as `$GYRE`.
    static func inDirectory(_ script: String) async throws -> Outcome {
        let path = self.makePath()
        defer { try? FileManager.default.removeItem(atPath: path) }
        return try await self.script("mkdir -p \(path); cd \(path) || exit 99; \(script)")
    }
}
