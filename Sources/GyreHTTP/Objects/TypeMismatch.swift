import GyreBase
import GyreCausality
import GyreClient
import GyreExecutor
import GyreMessages
import GyreServer

extension Refusal {
    /// The response to a request for the wrong type of value. It names the route that reads the key.
    /// - Parameter kind: The type of the stored collection, or nil for a plain value.
    static func wrongType(_ kind: Collection.Kind?, of name: ObjectName) -> Refusal {
        let bucket = PercentText.encode(name.bucket)
        let key = PercentText.encode(name.key)
        let path =
            switch kind {
            case nil: "/buckets/\(bucket)/keys/\(key)"
            case .hash: "/types/maps/buckets/\(bucket)/datatypes/\(key)"
            case .set: "/types/sets/buckets/\(bucket)/datatypes/\(key)"
            case .list, .sorted, .stream: self.browserPath(of: name)
            }
        let type = kind.map { StoredCollection.Kind($0).rawValue } ?? "string"
        return .badRequest("the key holds a value of a different type (\(type))", try: "read it with GET \(path)")
    }

    fileprivate static func browserPath(of name: ObjectName) -> String {
        "/v1/key?bucket=\(PercentText.encode(name.bucket))&key=\(PercentText.encode(name.key))"
    }
}

extension ObjectRoutes {
    /// Answers a read of a plain value that found a collection, whose internal encoding must not be returned.
    func answerForCollection(
        _ request: ObjectRequest, _ response: ClientResponse, _ siblings: Siblings
    ) throws(Refusal) -> Answer {
        guard Set(siblings.versions.map(\.collectionKind)).count == 1 else {
            throw .badRequest(
                "a sibling of the key holds a value of a different type",
                try: "read it with GET \(Refusal.browserPath(of: request.name))")
        }
        let key = try self.key(in: response, request)
        guard !key.exists else { throw .wrongType(key.kind, of: request.name) }
        // A collection without members does not exist.
        let none = Siblings(context: siblings.context, sorted: [])
        return ObjectAnswer(request, none, at: self.local.clusterTime).notFound
    }
}
