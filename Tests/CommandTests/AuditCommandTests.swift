import Foundation
import Testing

@Suite("Commands for the audit log", .serialized)
struct AuditCommandTests {
    @Test("an audit log is checked without the program that wrote it")
    func audit() async throws {
        // Three lines as the log writes them, with their hashes from another program.
        let lines = """
            before=0000000000000000000000000000000000000000000000000000000000000000
            for number in 1 2 3; do
                line="{\\"seq\\":$number,\\"time\\":\\"2026-12-21T15:30:00.000Z\\",\\"node\\":\\"n1\\",\\"before\\":\\"$before\\"}"
                echo "$line" >>audit.log; before=$(printf %s "$line" | sha256sum | cut -c 1-64)
            done
            """
        let whole = try await Command.inDirectory("\(lines)\n$GYRE audit verify audit.log; echo $before")
        let text = whole.out.split(separator: "\n")
        #expect(text.count == 3 && text[0].hasPrefix("events 1 to 3, last hash ") && text[1] == "intact", "\(whole)")
        #expect(text[0].hasSuffix(text[2]))
        let broken = try await Command.inDirectory("\(lines)\nsed -i 2s/n1/n2/ audit.log; $GYRE audit verify audit.log")
        #expect(broken.code == 1 && broken.out.hasPrefix("audit.log:2: event 2 was modified\n"), "\(broken)")
        let json = try await Command.inDirectory("\(lines)\nsed -i 2d audit.log; $GYRE audit verify --json audit.log")
            .json
        #expect(
            json["whole"] as? Bool == false
                && (json["findings"] as? [[String: Any]])?.first?["finding"] as? String == "missing")
    }

    @Test("what is no audit log is an error of input")
    func unreadable() async throws {
        for script in ["$GYRE audit verify none", "echo x >f; $GYRE audit verify f"] {
            let outcome = try await Command.inDirectory(script)
            #expect(outcome.code == 74 && outcome.error.split(separator: "\n").count == 1, "\(script): \(outcome)")
        }
    }
}
