import GyreBase
import GyreImportExport
import NIOCore
import Testing

@Suite("JSON Lines and CSV")
struct TableTests {
    private static let sample = #"""
        {"key":"a","type":"string","value":"=1,\"é\"\n😀","expires_at":"2099-02-28T23:59:59.001Z"}
        {"key_base64":"/w==","type":"list","value_base64":["AA==","","AA=="]}
        {"key":"007","type":"set","value":["a","b"]}
        {"key":"h","type":"hash","value":{"f":"1","g":{"value":"2","expires_at":"9000000000000000"},"n":{"value":"-3","type":"counter"}},"expires_at":"never"}
        {"key":"z","type":"zset","value":{"a":"-inf","b":0.1,"c":3}}
        {"key":"x","type":"stream","value":{"entries":[{"id":"1-1","fields":["f","v"]}],"last_id":"2-0","max_deleted_id":"2-0","entries_added":2,"groups":[{"name":"g","last_id":"1-1","entries_read":1,"consumers":[{"name":"c","seen_at":5,"active_at":null}],"pending":[{"id":"1-1","consumer":"c","delivered_at":4,"deliveries":1}]}]}}
        {"key":"s","type":"string","value":"","content_type":"text/plain","metadata":{"by":"me"},"siblings":2}
        {"key":"s","type":"string","value":"'1","siblings":2}

        """#

    private static func convert(
        _ file: some Sequence<UInt8>, _ from: TableFormat, to: TableFormat = .jsonl, piece: Int = 4_096,
        encoding: String = "UTF-8"
    ) throws -> [UInt8] {
        var rest = ByteBuffer(bytes: file)
        var style = TableStyle(from)
        style.encoding = try #require(TextEncoding(encoding))
        var reader = try TableReader(style) {
            rest.readSlice(length: min(piece, rest.readableBytes)) ?? rest
        }
        var writer = TableWriter(TableStyle(to))
        while let rows = try reader.next() { for row in rows { try writer.add(row, at: 1) } }
        return Array(buffer: writer.bytes)
    }

    private static func text(_ bytes: [UInt8]) -> String { String(decoding: bytes, as: UTF8.self) }

    @Test(arguments: TableFormat.allCases, [1, 7, 4_096])
    func everythingComesBackInEachEncoding(format: TableFormat, piece: Int) throws {
        let file = try Self.convert(Self.sample.utf8, .jsonl, to: format)
        let little = ("\u{FEFF}" + Self.text(file)).utf16.flatMap { [UInt8($0 & 255), UInt8($0 >> 8)] }
        let big = ("\u{FEFF}" + Self.text(file)).utf16.flatMap { [UInt8($0 >> 8), UInt8($0 & 255)] }
        let oldMac = file.filter { $0 != 13 }.map { $0 == 10 ? 13 : $0 }
        for (saved, encoding) in [
            (file, "utf-8"), (oldMac, "utf-8"), (little, "utf-16"), (little, "utf-16le"), (big, "utf-16"),
        ] {
            #expect(Self.text(try Self.convert(saved, format, piece: piece, encoding: encoding)) == Self.sample)
        }
    }

    /// Windows-1258 delays a final letter, and 100,000 euro signs exceed the converter's output buffer.
    @Test(arguments: [
        ("latin1", 0xE9, "é", 1), ("windows-1252", 0x80, "€", 100_000), ("windows-1258", 0x61, "a", 1),
    ])
    func singleByteEncodingsAreConverted(encoding: String, byte: UInt8, letter: String, count: Int) throws {
        let file = Array("key,value\na,".utf8) + Array(repeating: byte, count: count)
        let value = String(repeating: letter, count: count)
        let line = Self.text(try Self.convert(file, .csv, piece: 1 << 20, encoding: encoding))
        #expect(line == #"{"key":"a","type":"string","value":"\#(value)"}"# + "\n")
    }

    @Test(arguments: [1, 4_096])
    func invalidBytesNameTheLineAndTheOption(piece: Int) {
        let start = Array("key,value\na,1\nb,".utf8)
        let wide: [UInt8] = start.flatMap { [$0, 0] }
        let cases: [(file: [UInt8], encoding: String, line: Int)] = [
            (start + [0xE9, 10], "utf-8", 3), (start + [0xC3], "utf-8", 3), (start + [0x81, 10], "windows-1252", 3),
            ([0xFF, 0xFE] + wide, "utf-8", 1), (wide, "utf-8", 1), (wide + [0x31], "utf-16le", 3),
        ]
        for (file, encoding, line) in cases {
            let error = #expect(throws: TableError.self) {
                try Self.convert(file, .csv, piece: piece, encoding: encoding)
            }
            let text = error?.description ?? ""
            #expect(text.hasPrefix("line \(line): ") && text.contains("--encoding"), "\(text)")
        }
    }

    @Test(arguments: ["", "klingon"])
    func anUnknownEncodingIsRefused(name: String) { #expect(TextEncoding(name) == nil) }

    @Test(arguments: [
        "key,value\na,\"1,5\"\n", "\u{FEFF}Key;Value\r\n;\r\n\r\na;1,5", "Prices, 2030\n\nvalue\tkey\n1,5\ta\n",
        "sep=|\nkey|value||\na|'1,5||\n", "key, value\na, \"1,5\" \n", "key,value,ttl\na,\"1,5\",\n\u{1A}",
    ])
    func filesAsPeopleSaveThem(file: String) throws {
        #expect(Self.text(try Self.convert(file.utf8, .csv)) == #"{"key":"a","type":"string","value":"1,5"}"# + "\n")
    }

    @Test(arguments: [
        ("=A1", true), ("+1", true), ("-1", true), ("@x", true), (" =1", true), ("007", true), ("1e5", true),
        ("TRUE", true),
        ("MARCH1", true), ("''=1", true), ("＝1", true), ("\u{301}x", true), ("'tis", false), ("market:1", false),
        ("'", false), ("Mon Jan 5 2026", true), ("Monday, January 5, 2026 10:00 PM", true), ("Mon1/5", true),
        ("Mo. 5. Januar 2026", true), ("segunda-feira, 5 janeiro 2026", true), ("понедельник, 5 января 2026", true),
        ("maggio 2026", true), ("CHF 5", true), ("R$5", true), ("prawda", true), ("'Mon Jan 5", true),
        ("Monday", false),
        ("Monday 5", false), ("monitor 1/5", false), ("user1", false), ("order-17", false), ("High Street 5", false),
        ("v1.2.3", false), ("set of 5", false), ("mon:1:2", false),
    ])
    func textStaysText(text: String, isGuarded: Bool) throws {
        let line = Array(#"{"key":"k","type":"string","value":"\#(text)"}"#.utf8) + [10]
        let file = try Self.convert(line, .jsonl, to: .csv)
        #expect(file.contains(Array("\"\(isGuarded ? "'" : "")\(text)\"".utf8)))
        #expect(try Self.convert(file, .csv) == line)
    }

    @Test(arguments: [
        ("a,b\n", "line 1: found no header"), ("\nkey,value,tll\n", "line 2: the column \"tll\" is unknown"),
        ("key,value\na,1,5\n", "line 2: cell 3 has no column"),
        ("key,value\na,\"1\n2\"\nb\n", "line 4: the row has only 1 of 2"),
        ("key,value\na,\"x\nb,y\n", "line 2: a quotation mark is not closed"),
        ("key,value\na,1\na,2\n", "line 3: the key \"a\" already appears on line 2"),
        ("key,value\n,1\n", "line 2: key is missing"),
        ("key,value,expires_at\na,1,01/02/2030\n", "line 2: expires_at:"),
        ("key,value,expires_at\na,1,2030-02-30T00:00:00Z\n", "line 2: expires_at:"),
        ("key,value,expires_at\na,1,1900000000\n", "line 2: expires_at: the timestamp 1900000000 appears to be in s"),
        (#"{"key":"a","value":"#, "line 1: the JSON is truncated"),
        (#"{"key":"a","value":[1]}"#, "line 1: value: an array or"),
        (#"{"key":"a","value_base64":"A"}"#, "line 1: value_base64: \"A\" is not"),
        (#"{"key":"a","type":"zset","value":{"m":"nan"}}"#, "line 1: value: \"m\": the score"),
        (#"{"key":"a","value":"1","metadata":{"\u0000add":"1"}}"#, "line 1: this content_type or metadata is reserved"),
    ])
    func anErrorNamesLineAndCause(file: String, start: String) {
        let error = #expect(throws: TableError.self) { try Self.convert(file.utf8, file.first == "{" ? .jsonl : .csv) }
        #expect(error?.description.prefix(start.count) == start[...])
    }

    @Test(arguments: [
        ("[1,2]", true), ("-0.5e+10", true), ("0", true), ("1E5", true), ("{}", true), ("[ ]", true), ("[1,]", false),
        ("1,", false), (#"{"a":1,}"#, false), ("+1", false), ("01", false), ("-01", false), (".5", false),
        ("1.", false), ("1.e3", false), ("-.5", false), ("NaN", false),
    ])
    func onlyValidJSONIsStoredAsADocument(value: String, isValid: Bool) throws {
        var style = TableStyle(.jsonl)
        style.keyColumns = [KeyColumn("id")]
        var rest = ByteBuffer(string: #"{"id":"k","v":\#(value)}"#)
        var reader = try TableReader(style) { rest.readSlice(length: rest.readableBytes) ?? rest }
        #expect(((try? reader.next()) != nil) == isValid)
    }

    @Test func digitsAndZonesAreKept() throws {
        let line = try Self.convert(#"{"key":1,"value":1.10,"expires_at":"2030-01-01 01:00:00.5+01:00"}"#.utf8, .jsonl)
        #expect(
            Self.text(line) == #"{"key":"1","type":"string","value":"1.10","expires_at":"2030-01-01T00:00:00.500Z"}"#
                + "\n")
    }

    @Test(arguments: TableFormat.allCases)
    func aCutAnywhereGivesNoHalfKey(format: TableFormat) throws {
        let file = try Self.convert(Self.sample.utf8, .jsonl, to: format)
        for length in file.indices {
            guard let read = try? Self.convert(file.prefix(length), format) else { continue }
            #expect(Self.sample.utf8.starts(with: read) && read.count { $0 == 10 } != 7, "\(length)")
        }
    }

    @Test(arguments: TableFormat.allCases)
    func damageIsRefusedOrGivesRowsThatComeBack(format: TableFormat) throws {
        let whole = try Self.convert(Self.sample.utf8, .jsonl, to: format)
        let words = "\" , \n \r \\ [ { ' - \0 9223372036854775807 18446744073709551615 1e999 \\ud800 null".utf8.split(
            separator: 32)
        var accepted = 0
        for seed in UInt64(1)...1_000 {
            var (file, random) = (whole, SeededRandom(seed: seed))
            for _ in 0...seed % 3 {
                let place = Int.random(in: 0..<file.count - 3, using: &random)
                let word = Bool.random(using: &random) ? words.randomElement(using: &random).map { Array($0) } : nil
                file.replaceSubrange(
                    place..<place + .random(in: 0...2, using: &random),
                    with: word ?? [.random(in: 0...255, using: &random)])
            }
            let read: [UInt8]
            do { read = try Self.convert(file, format, to: format) } catch let error as TableError {
                #expect(error.description.hasPrefix("line "), "seed \(seed)")
                continue
            }
            #expect(try Self.convert(read, format, to: format) == read, "seed \(seed)")
            accepted += 1
        }
        #expect(accepted > 5)
    }
}
