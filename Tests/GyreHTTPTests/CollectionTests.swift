import GyreMessages
import HTTPTypes
import NIOCore
import Testing

@testable import GyreHTTP

@Suite("Sets and maps over HTTP", .serialized)
struct CollectionTests {
    @Test("keep whatever comes at the same time")
    func sets() async throws {
        try await ListenerFixture.with { listener in
            let path = "/types/sets/buckets/b/datatypes/k"
            #expect(try await listener.ask("GET", path).text == #"{"type":"set","error":"notfound"}"# + "\n")
            try await withThrowingTaskGroup(of: Int.self) { group in
                for number in 10..<40 {
                    group.addTask { try await listener.ask("POST", path, body: #"{"add":"\#(number)"}"#.utf8).status }
                }
                for try await status in group { #expect(status == 204) }
            }
            let rest = (12..<40).map { "\"\($0)\"" }.joined(separator: ",")
            let change = #"{"remove_all":["10","11","none"],"add_all":["12","9"]}"#
            let answer = try await listener.ask(
                "POST", path + "?returnbody=true&include_context=false", body: change.utf8)
            #expect(answer.text == #"{"type":"set","value":["# + rest + #","9"]}"# + "\n")
            for wrong in ["x", "{}", #"{"update":{"a_register":"b"}}"#, #"{"add":5}"#] {
                #expect(try await listener.ask("POST", path, body: wrong.utf8).status == 400, "\(wrong)")
            }
            #expect(try await listener.ask("GET", "/types/maps/buckets/b/datatypes/k").status == 400)
            for (type, status) in [("maps", 400), ("counters", 400), ("sets", 204)] {
                #expect(try await listener.ask("DELETE", "/types/\(type)/buckets/b/keys/k").status == status)
            }
        }
    }

    @Test(
        "are shown after a change only to who may read",
        arguments: ["/types/sets/buckets/b/datatypes/k", "/buckets/b/keys/k"])
    func needs(_ path: String) throws {
        let route = try Route(path: path[...])
        for (returnsBody, wanted) in [(false, Permissions.write), (true, [.read, .write])] {
            let need = HTTPUse(route, .post, listsKeys: false, returnsBody: returnsBody).need
            #expect(need == .bucket(wanted, ByteBuffer(string: "b")))
        }
    }

    @Test("keep fields apart whose names differ only in their Unicode normalization")
    func normalization() async throws {
        try await ListenerFixture.with { listener in
            let path = "/types/maps/buckets/b/datatypes/k?include_context=false&returnbody=true"
            let change = #"{"update":{"\u00e9_counter":1,"e\u0301_counter":2}}"#
            let answer = try await listener.ask("POST", path, body: change.utf8)
            #expect(answer.text.contains(#"_counter":1"#) && answer.text.contains(#"_counter":2"#))
        }
    }

    @Test("have registers and counters")
    func maps() async throws {
        try await ListenerFixture.with { listener in
            let path = "/types/maps/buckets/b/datatypes/k?include_context=false"
            for change in [
                #"{"update":{"name_register":"Joe","visits_counter":1}}"#,
                #"{"update":{"visits_counter":{"increment":4},"town_register":"Rome"}}"#,
                #"{"update":{"visits_counter":{"decrement":2}},"remove":["town_register"]}"#,
            ] { #expect(try await listener.ask("POST", path, body: change.utf8).status == 204, "\(change)") }
            let wanted = #"{"type":"map","value":{"name_register":"Joe","visits_counter":3}}"# + "\n"
            #expect(try await listener.ask("GET", path).text == wanted)
            for wrong in [
                #"{"update":{"name_counter":1}}"#, #"{"update":{"name_register":1}}"#, #"{"update":{"tags_set":"a"}}"#,
                #"{"update":{"a_flag":"yes"}}"#, #"{"update":{"m_map":{"a_register":"x"},"r_register":"1"}}"#,
                #"{"update":{"a\u0000_flag":"enable"}}"#,
                #"{"remove":"name_register","context":"none"}"#,
                String(repeating: #"{"update":{"a_map":"#, count: 17) + #"{"update":{"a_counter":1}}"#
                    + String(repeating: "}}", count: 17),
            ] { #expect(try await listener.ask("POST", path, body: wrong.utf8).status == 400, "\(wrong)") }
            #expect(try await listener.ask("GET", path).text == wanted)
            _ = try await listener.ask("POST", path, body: #"{"remove":["name_register","visits_counter"]}"#.utf8)
            #expect(try await listener.ask("GET", path).status == 404)
        }
    }
}
