import GyreBase
import GyreMessages
import HTTPTypes
import NIOCore

/// The resource that a URL path refers to.
enum Route: Equatable {
    /// `/buckets/B/keys/K`.
    case object(ObjectName)
    /// `/types/T/buckets/B/datatypes/K` or `…/keys/K`, and the older `/buckets/B/counters/K`.
    case typed(ObjectName, DataType)
    /// `/types/T/buckets/B/datatypes`. A `POST` here generates a key.
    case newTyped(BucketName, DataType)
    /// `/types/T/props`.
    case typeProperties(DataType)
    /// `/buckets/B/keys`.
    case keys(BucketName)
    /// `/buckets/B/query`.
    case query(BucketName)
    /// `/buckets/B/index/NAME/TERM` and `/buckets/B/index/NAME/FROM/TO`.
    case riakIndex(RiakIndexPath)
    /// `/buckets/B/batch`.
    case batch(BucketName)
    /// `/buckets`.
    case buckets
    /// `/buckets/B/props`.
    case properties(BucketName)
    /// `/riak/B`, the legacy path for a bucket's properties, its key listing, and writes with a generated key.
    case oldBucket(BucketName)
    /// `/v1/explain/B/K` and `/v1/explain?bucket=B&key=K`.
    case explain(ObjectName)
    /// `/v1/me`.
    case me
    /// `/v1/buckets`.
    case bucketPage
    /// `/v1/keys?bucket=B`.
    case keyPage(BucketName)
    /// `/v1/key?bucket=B&key=K`. The names are in the query because browsers remove `.` and `..` from a path, even when
    /// they are escaped.
    case keyDocument(ObjectName)
    /// `/v1/changes`, for all buckets or, with `?bucket=B`, for one.
    case changes(BucketName?)
    /// A `Panel` of the status page, such as `/v1/usage`.
    case panel(Panel)
    /// `/v1/repair/ID`.
    case repairProgress(String)
    /// A path without variable parts.
    case fixed(Fixed)

    /// The paths without variables.
    enum Fixed: String {
        case page = "/"
        case ping = "/ping"
        case stats = "/stats"
        case metrics = "/metrics"
        case healthz = "/healthz"
        case readyz = "/readyz"
        case status = "/v1/status"
        case ring = "/v1/ring"
        case repair = "/v1/repair"
        case openAPI = "/openapi.json"

        /// Whether this is a health probe for supervisors and load balancers.
        var isProbe: Bool { self == .ping || self == .healthz || self == .readyz }
    }

    /// The methods that the route allows.
    var methods: [HTTPRequest.Method] {
        switch self {
        case .object: [.get, .head, .put, .post, .delete]
        case .typed: [.get, .head, .post, .delete]
        case .newTyped, .batch, .fixed(.repair): [.post]
        case .keys: [.get, .head, .post]
        case .properties: [.get, .head, .put, .delete]
        case .oldBucket: [.get, .head, .put, .post]
        case .repairProgress: [.get, .head, .delete]
        case .typeProperties, .query, .riakIndex, .buckets, .explain, .me, .bucketPage, .keyPage, .keyDocument, .panel,
            .changes,
            .fixed:
            [.get, .head]
        }
    }

    /// Parses the path of a request. Some routes take the bucket and key from the query.
    /// - Throws: 404 for an unknown path, or 400 for invalid escapes and names that are too long.
    init(path: Substring, _ query: Query = Query()) throws(Refusal) {
        if let fixed = Fixed(rawValue: String(path)) {
            self = .fixed(fixed)
            return
        }
        guard path.first == "/" else { throw .noRoute }
        var words = path.dropFirst().split(separator: "/", omittingEmptySubsequences: false)
        var type: DataType?
        if words.count >= 2, words[0] == "types" {
            type = DataType(rawValue: String(words[1]))
            guard type != nil || words[1] == "default" else {
                throw Refusal(
                    .notFound, "noRoute", "unknown bucket type '\(words[1].prefix(40))'",
                    try:
                        "use 'default' for plain values, or 'counters', 'sets' or 'maps' for data types; "
                        + "properties are set on buckets, not on bucket types")
            }
            words.removeFirst(2)
            guard words.first == "buckets" || words.first == "props" else { throw .noRoute }
        }
        // Ignore a trailing slash, unless it follows a non-empty key, in which case it is part of the key.
        let keyIndex = words.first == "riak" ? 2 : 3
        if words.count <= keyIndex + 1, words.last?.isEmpty ?? false { words.removeLast() }
        switch (words.first, words.count) {
        case ("buckets", 1), ("riak", 1): self = .buckets
        case ("buckets", 3) where words[2] == "keys": self = .keys(try Self.bucket(words[1]))
        case ("buckets", 3) where words[2] == "props": self = .properties(try Self.bucket(words[1]))
        case ("buckets", 3) where words[2] == "query" && type == nil: self = .query(try Self.bucket(words[1]))
        case ("buckets", 3) where words[2] == "batch" && type == nil: self = .batch(try Self.bucket(words[1]))
        case ("buckets", 5...6) where words[2] == "index" && type == nil: self = .riakIndex(try Self.indexPath(words))
        // A key may contain unescaped slashes, even at its end.
        case ("buckets", 4...) where words[2] == "keys" && type == nil:
            self = .object(try Self.name(words[1], words[3...].joined(separator: "/"), plusIsSpace: true))
        case ("buckets", 4...) where words[2] == "keys" || words[2] == (type == nil ? "counters" : "datatypes"):
            self = .typed(
                try Self.name(words[1], words[3...].joined(separator: "/"), plusIsSpace: true), type ?? .counters)
        case ("props", 1) where type != nil, ("buckets", 3) where words[2] == "datatypes":
            guard let type else { throw .noRoute }
            self = words.count == 1 ? .typeProperties(type) : .newTyped(try Self.bucket(words[1]), type)
        case ("riak", 2): self = .oldBucket(try Self.bucket(words[1]))
        case ("riak", 3...):
            self = .object(try Self.name(words[1], words[2...].joined(separator: "/"), plusIsSpace: true))
        case ("v1", 4...) where words[1] == "explain":
            self = .explain(try Self.name(words[2], words[3...].joined(separator: "/"), plusIsSpace: false))
        case ("v1", 3) where words[1] == "repair": self = .repairProgress(String(words[2]))
        case ("v1", 2) where type == nil: self = try Self.nativeRoute(words[1], query)
        default: throw .noRoute
        }
    }

    /// Parses a path of the form `/v1/WORD`.
    private static func nativeRoute(_ word: Substring, _ query: Query) throws(Refusal) -> Route {
        let (bucket, key) = (query.bytes("bucket") ?? ByteBuffer(), query.bytes("key") ?? ByteBuffer())
        var route = Panel(rawValue: String(word)).map(Route.panel)
        do throws(ObjectNameError) {
            switch word {
            case "changes": route = .changes(query.bytes("bucket") == nil ? nil : try BucketName(bucket))
            case "me": route = .me
            case "buckets": route = .bucketPage
            case "keys": route = .keyPage(try BucketName(bucket))
            case "key": route = .keyDocument(try ObjectName(bucket: bucket, key: key))
            case "explain": route = .explain(try ObjectName(bucket: bucket, key: key))
            default: break
            }
        } catch { throw self.refusal(error) }
        guard let route else { throw .noRoute }
        return route
    }

    private static func indexPath(_ words: [Substring]) throws(Refusal) -> RiakIndexPath {
        RiakIndexPath(
            bucket: try self.bucket(words[1]), index: try self.bytes(words[3], plusIsSpace: true),
            from: try self.bytes(words[4], plusIsSpace: true),
            to: words.count == 6 ? try self.bytes(words[5], plusIsSpace: true) : nil)
    }

    /// - Parameter plusIsSpace: Whether `+` decodes to a space. Riak clients use that encoding even in paths.
    private static func bytes(_ word: Substring, plusIsSpace: Bool) throws(Refusal) -> ByteBuffer {
        guard let bytes = PercentText.decode(word, plusIsSpace: plusIsSpace) else {
            throw .badRequest("a percent sign in the path is not followed by two hexadecimal digits")
        }
        return ByteBuffer(bytes: bytes)
    }

    private static func bucket(_ word: Substring) throws(Refusal) -> BucketName {
        let bytes = try self.bytes(word, plusIsSpace: true)
        do throws(ObjectNameError) { return try BucketName(bytes) } catch { throw self.refusal(error) }
    }

    private static func name(
        _ bucket: Substring, _ key: String, plusIsSpace: Bool
    ) throws(Refusal) -> ObjectName {
        let bucket = try self.bytes(bucket, plusIsSpace: plusIsSpace)
        let key = try self.bytes(Substring(key), plusIsSpace: plusIsSpace)
        do throws(ObjectNameError) { return try ObjectName(bucket: bucket, key: key) } catch {
            throw self.refusal(error)
        }
    }

    private static func refusal(_ error: ObjectNameError) -> Refusal {
        switch error {
        case .bucket(let bytes, let bytesMax):
            .badRequest("a bucket name must be 1 to \(bytesMax) bytes long, but this one has \(bytes) bytes")
        case .key(let bytes, let bytesMax):
            .badRequest("a key must be 1 to \(bytesMax) bytes long, but this one has \(bytes) bytes")
        }
    }
}
