import GyreReports
import NIOCore
import Testing

@Suite struct EncodedJSONTests {
    /// The longest text has characters that cross the boundaries of chunks.
    @Test(arguments: [0, 1, 12_000])
    func textIsEscapedAlikeAtEveryLength(count: Int) {
        let text = String(repeating: "a\"\\\n\r\t\u{1F}é€", count: count)
        let escaped = String(repeating: #"a\"\\\n\r\t\u001fé€"#, count: count)
        var list = JSONObjectList()
        list.appendObject { $0.append("t", bytes: ByteBuffer(string: text)) }
        list.appendObject { object in
            object.append(fields: [("t", .text(text))])
            object.append("n", raw: "null")
        }
        let line = JSONText.object([("k", list.finish()), ("n", .integer(1))]).line
        let isEqual = line == #"{"k":[{"t":"\#(escaped)"},{"t":"\#(escaped)","n":null}],"n":1}"#
        #expect(isEqual)
    }

    @Test(arguments: [("\"", #"\""#), ("\\", #"\\"#), ("\u{0}", #"\u0000"#), ("\u{1F}", #"\u001f"#), ("é", "é")])
    func aCharacterIsEscapedAtEveryPosition(character: String, escaped: String) {
        for position in 0...40 {
            let before = String(repeating: "a", count: position)
            let after = String(repeating: " ", count: 40 - position)
            #expect(JSONText.text(before + character + after).line == "\"\(before)\(escaped)\(after)\"")
        }
    }

    @Test func longTextIsNotStoredEscaped() {
        var encoded = EncodedJSON()
        encoded.append(.text(String(repeating: "\0", count: 70_000)))
        #expect(encoded.storedBytes == 70_002)
        let sizes = (0..<encoded.chunkCount).map { encoded.chunk(at: $0).count }
        #expect(sizes == [1, 393_216, 26_784, 1])
    }
}
