import GyreRedis
import NIOCore
import Testing

/// Bytes a client sends, and the commands in them or the reason for refusing them.
struct ParserCase: Sendable, CustomTestStringConvertible {
    let testDescription: String
    let bytes: [UInt8]
    let commands: [[String]]
    let error: String?

    init(_ description: String, _ text: String, _ commands: [[String]], error: String? = nil) {
        self.testDescription = description
        self.bytes = Array(text.utf8)
        self.commands = commands
        self.error = error
    }
}

/// What a parser makes of bytes that arrive in pieces.
private func parsed(_ pieces: [[UInt8]], limits: ParserLimits = ParserLimits()) -> (
    commands: [[String]], error: String?
) {
    var parser = CommandParser(limits: limits)
    var commands: [[String]] = []
    for piece in pieces {
        parser.append(ByteBuffer(bytes: piece))
        do {
            while try parser.next() {
                commands.append((0..<parser.count).map { String(buffer: parser.argument($0)) })
                parser.consume()
            }
        } catch { return (commands, error.description) }
    }
    return (commands, nil)
}

@Suite("A parser of the Redis protocol")
struct ParserTests {
    static let cases = [
        ParserCase("an array of bulk strings", "*2\r\n$3\r\nGET\r\n$1\r\nk\r\n", [["GET", "k"]]),
        ParserCase("an empty argument", "*2\r\n$4\r\nECHO\r\n$0\r\n\r\n", [["ECHO", ""]]),
        ParserCase(
            "several commands", "*1\r\n$4\r\nPING\r\n*1\r\n$4\r\nPING\r\nPING\r\n", [["PING"], ["PING"], ["PING"]]),
        ParserCase("line ends inside an argument", "*1\r\n$4\r\n\r\n\r\n\r\n", [["\r\n\r\n"]]),
        ParserCase("an empty and a null array as nothing", "*0\r\n*-1\r\n*1\r\n$1\r\na\r\n", [["a"]]),
        ParserCase("an inline command", "  SET key  value \r\n", [["SET", "key", "value"]]),
        ParserCase("an inline command that ends with a bare line feed", "PING\nPING\n", [["PING"], ["PING"]]),
        ParserCase("empty lines as nothing", "\r\n\n  \r\n*1\r\n$1\r\na\r\n", [["a"]]),
        ParserCase(
            "quotes and escapes", "SET 'a b' \"c\\x41\\n\\\"d\\\\\" '\\'e'\r\n", [["SET", "a b", "cA\n\"d\\", "'e"]]),
        ParserCase("an empty quoted word", "ECHO \"\"\r\n", [["ECHO", ""]]),
        ParserCase(
            "quotes that are not closed", "PING\r\nSET \"a\r\n", [["PING"]], error: "unbalanced quotes in request"),
        ParserCase("bytes behind a quote", "SET \"a\"b\r\n", [], error: "unbalanced quotes in request"),
        ParserCase("a count that is no number", "*x\r\n", [], error: "invalid multibulk length"),
        ParserCase("a count above the limit", "*1048577\r\n", [], error: "invalid multibulk length"),
        ParserCase("a count that overflows", "*99999999999999999999\r\n", [], error: "invalid multibulk length"),
        ParserCase(
            "a count without an end", "*" + String(repeating: "0", count: 15) + String(repeating: "0", count: 40), [],
            error: "invalid multibulk length"),
        ParserCase("a count that ends with a bare line feed", "*1\n", [], error: "invalid multibulk length"),
        ParserCase("a negative length", "*1\r\n$-1\r\n", [], error: "invalid bulk length"),
        ParserCase("a length above the limit", "*1\r\n$41943041\r\n", [], error: "invalid bulk length"),
        ParserCase("a length that overflows", "*1\r\n$9223372036854775808\r\n", [], error: "invalid bulk length"),
        ParserCase("a number in place of an argument", "*1\r\n:1\r\n", [], error: "expected '$', got ':'"),
        ParserCase(
            "an argument that is longer than it says", "*1\r\n$1\r\nabc\r\n", [],
            error: "an argument does not match its declared length"),
    ]

    @Test("reads", arguments: cases)
    func reads(_ example: ParserCase) {
        let (commands, error) = parsed([example.bytes])
        #expect(commands == example.commands)
        #expect(error == example.error)
    }

    @Test("does not care where the bytes are cut", arguments: cases)
    func isIncremental(_ example: ParserCase) {
        for cut in 0...example.bytes.count {
            let (commands, error) = parsed([Array(example.bytes[..<cut]), Array(example.bytes[cut...])])
            #expect(commands == example.commands && error == example.error, "cut at \(cut)")
        }
        let (commands, error) = parsed(example.bytes.map { [$0] })
        #expect(commands == example.commands && error == example.error, "byte by byte")
    }

    @Test("shows a command until it is consumed, also while more arrives")
    func showsUntilConsumed() throws {
        var parser = CommandParser()
        parser.append(ByteBuffer(string: "*1\r\n$1\r\na\r\nPING x\r\n"))
        for _ in 0..<2 {
            #expect(try parser.next())
            #expect(String(buffer: parser.argument(0)) == "a")
            parser.append(ByteBuffer(string: "*1\r\n$1\r\nb\r\n"))
        }
        parser.consume()
        #expect(try parser.next() && parser.next())
        #expect((0..<parser.count).map { String(buffer: parser.argument($0)) } == ["PING", "x"])
        parser.consume()
        #expect(try parser.next())
        #expect(String(buffer: parser.argument(0)) == "b")
    }

    @Test("keeps its limits of bytes, and reserves nothing that was only announced")
    func isBounded() throws {
        var limits = ParserLimits()
        limits.commandBytesMax = 100
        limits.inlineBytesMax = 50
        let command = "*3\r\n$30\r\n" + String(repeating: "a", count: 30) + "\r\n$60\r\n"
        #expect(parsed([Array(command.utf8)], limits: limits).error == "the command is too long")
        #expect(parsed([[UInt8](repeating: 65, count: 50)], limits: limits).error == "too big inline request")
        #expect(parsed([[UInt8](repeating: 65, count: 49)], limits: limits).error == nil)
        var parser = CommandParser()
        parser.append(ByteBuffer(string: "*1048576\r\n$16777216\r\nabc"))
        #expect(try !parser.next())
        #expect(parser.bufferedBytes < 100)
    }

    @Test("packs names without regard to case")
    func packsNames() throws {
        var parser = CommandParser()
        parser.append(
            ByteBuffer(string: "*1\r\n$8\r\ngyre.Get\r\nGYRE.GET\r\nlongerthansixteenbytes\r\n\"\\x00gyre.get\"\r\n"))
        var names: [Keyword] = []
        while try parser.next() {
            names.append(parser.name)
            parser.consume()
        }
        #expect(names.map { $0 == "gyre.get" } == [true, true, false, false])
    }

    /// No piece ends where a command does, as with `redis-cli --pipe`.
    @Test(arguments: [100, 100_000])
    func aLongStreamLeavesNothingBehind(valueBytes: Int) throws {
        let command = Array(
            "*2\r\n$4\r\nECHO\r\n$\(valueBytes)\r\n\(String(repeating: "v", count: valueBytes))\r\n".utf8)
        var parser = CommandParser()
        var most = 0
        parser.append(ByteBuffer(bytes: command[..<20]))
        for _ in 0..<200 {
            parser.append(ByteBuffer(bytes: command[20...] + command[..<20]))
            try #require(try parser.next())
            #expect(parser.argument(1).readableBytes == valueBytes)
            most = max(most, parser.argument(1).storageCapacity)
            parser.consume()
            #expect(try !parser.next())
        }
        #expect(most <= 4 * command.count)
    }
}

@Suite("An encoder of the Redis protocol")
struct EncoderTests {
    private static func text(_ answer: Reply, _ version: ProtocolVersion) -> String {
        var out = ByteBuffer()
        ReplyEncoder.write(answer, version, into: &out)
        return String(buffer: out)
    }

    @Test("writes both versions")
    func writes() {
        let answers: [(Reply, String, String)] = [
            (.simple("OK"), "+OK\r\n", "+OK\r\n"), (.error("ERR a\r\nb"), "-ERR a  b\r\n", "-ERR a  b\r\n"),
            (.integer(0), ":0\r\n", ":0\r\n"), (.integer(-120), ":-120\r\n", ":-120\r\n"),
            (.integer(.min), ":-9223372036854775808\r\n", ":-9223372036854775808\r\n"),
            (.integer(.max), ":9223372036854775807\r\n", ":9223372036854775807\r\n"),
            (.text(""), "$0\r\n\r\n", "$0\r\n\r\n"), (.text("a\r\n"), "$3\r\na\r\n\r\n", "$3\r\na\r\n\r\n"),
            (.null, "$-1\r\n", "_\r\n"), (.array([]), "*0\r\n", "*0\r\n"),
            (.array([.null, .integer(10)]), "*2\r\n$-1\r\n:10\r\n", "*2\r\n_\r\n:10\r\n"),
            (.map([(.text("a"), .integer(1))]), "*2\r\n$1\r\na\r\n:1\r\n", "%1\r\n$1\r\na\r\n:1\r\n"),
        ]
        for (answer, two, three) in answers {
            #expect(Self.text(answer, .two) == two)
            #expect(Self.text(answer, .three) == three)
        }
    }
}
