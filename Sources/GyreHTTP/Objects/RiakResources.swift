import GyreReports
import HTTPTypes

/// The discovery document that Riak clients fetch first to learn the server's paths and capabilities.
enum RiakResources {
    /// The Riak version reported to clients. It is the first version that has data types.
    static let version = "2.0.0"

    /// The path of each Riak resource. These are the current paths, not the legacy ones under `/riak`.
    private static let paths = [
        ("riak_kv_wm_bucket_type", "/types"),
        ("riak_kv_wm_buckets", "/buckets"), ("riak_kv_wm_index", "/buckets"), ("riak_kv_wm_keylist", "/buckets"),
        ("riak_kv_wm_object", "/buckets"),
        ("riak_kv_wm_ping", "/ping"), ("riak_kv_wm_props", "/buckets"), ("riak_kv_wm_stats", "/stats"),
    ]

    /// The response to `GET /` for clients that prefer JSON.
    static let answer: Answer = {
        var answer = Answer(json: .object(RiakResources.paths.map { ($0, .text($1)) }))
        answer.fields[.link] = RiakResources.paths.map { "<\($1)>; rel=\"\($0)\"" }.joined(separator: ", ")
        answer.fields[.vary] = "Accept"
        return answer
    }()
}

/// The bucket types that Riak's manual tells users to create for data types.
enum DataType: String {
    case counters, sets, maps

    /// The singular name that JSON documents use.
    var name: String { String(self.rawValue.dropLast()) }

    /// `GET /types/T/props`. Clients use it to detect the data type.
    var properties: Answer {
        Answer(
            json: .object([
                (
                    "props",
                    .object([("active", .bool(true)), ("allow_mult", .bool(true)), ("datatype", .text(self.name))])
                )
            ]))
    }
}
