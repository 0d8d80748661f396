import GyreReports
import Testing

@Suite struct EncodedJSONTests {
    /// The longest text has characters that cross the boundaries of chunks.
    @Test(arguments: [0, 1, 12_000])
    func textIsEscapedAlikeAtEveryLength(count: Int) {
        let text = String(repeating: "a\"\\\n\r\t\u{1F}é€", count: count)
        let escaped = String(repeating: #"a\"\\\n\r\t\u001fé€"#, count: count)
        var list = JSONList()
        list.append(.text(text))
        list.append(.null)
        let isEqual =
            JSONText.object([("k", list.json), ("n", .integer(1))]).line == "{\"k\":[\"\(escaped)\",null],\"n\":1}"
        #expect(isEqual)
    }

    @Test func longTextIsNotStoredEscaped() {
        var encoded = EncodedJSON()
        encoded.append(.text(String(repeating: "\0", count: 70_000)))
        #expect(encoded.storedBytes == 70_002)
        let sizes = (0..<encoded.chunkCount).map { encoded.chunk(at: $0).count }
        #expect(sizes == [1, 393_216, 26_784, 1])
    }
}
