import GyreReports
import HTTPTypes

/// What clients of Riak ask before anything else: where things are, and what the server can do.
enum RiakResources {
    /// The version of Riak that clients take this for: the first with data types.
    static let version = "2.0.0"

    /// The paths by the names of Riak's resources, each where it is now and not at the older `/riak`.
    private static let paths = [
        ("riak_kv_wm_bucket_type", "/types"),
        ("riak_kv_wm_buckets", "/buckets"), ("riak_kv_wm_keylist", "/buckets"), ("riak_kv_wm_object", "/buckets"),
        ("riak_kv_wm_ping", "/ping"), ("riak_kv_wm_props", "/buckets"), ("riak_kv_wm_stats", "/stats"),
    ]

    /// `GET /` for whoever accepts JSON.
    static let answer: Answer = {
        var answer = Answer(json: .object(RiakResources.paths.map { ($0, .text($1)) }))
        answer.fields[.link] = RiakResources.paths.map { "<\($1)>; rel=\"\($0)\"" }.joined(separator: ", ")
        answer.fields[.vary] = "Accept"
        return answer
    }()
}

/// The bucket types that Riak's manual has its readers make for data types.
enum DataType: String {
    case counters, sets, maps

    /// What documents call one.
    var name: String { String(self.rawValue.dropLast()) }

    /// `GET /types/T/props`, by which clients choose their helper.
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
