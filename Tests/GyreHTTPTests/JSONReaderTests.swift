import GyreReports
import NIOCore
import Testing

@testable import GyreHTTP

@Suite("A JSON document from outside")
struct JSONReaderTests {
    @Test(
        "is read as it is meant",
        arguments: [
            (" { \"a\" : [ 1 , -2 ,true,false,null ] ,\n\"b\":{},} ", #"{"a":[1,-2,true,false,null],"b":{}}"#),
            (#"[" \u00e4\ud83d\ude00\/\"\\\n ä"]"#, #"[" ä😀/\"\\\n ä"]"#), ("\u{FEFF}[]", "[]"),
            ("[1.0,1e2,-9223372036854775808,0.5]", "[1,100,-9223372036854775808,0.5]"),
        ])
    func reads(_ text: String, _ meant: String) { #expect(JSONReader.read(ByteBuffer(string: text))?.line == meant) }

    @Test(
        "is refused where it is none",
        arguments: [
            "", "[", "[,]", "[1 2]", "{1:2}", #"{"a"}"#, #"{"a":}"#, "{} {}", "nul", "-", "1e", #""a"#, #""\"#,
            #""\x""#,
            #""\u12""#, #""\u+123""#, #""\ud83d""#, #""\ud83d\u0041""#, #""\ude00""#, "\"\n\"",
            String(repeating: "[", count: 200) + String(repeating: "]", count: 200),
        ])
    func refuses(_ text: String) { #expect(JSONReader.read(ByteBuffer(string: text)) == nil) }

    @Test("has only UTF-8") func bytes() { #expect(JSONReader.read(ByteBuffer(bytes: [34, 255, 34])) == nil) }
}
