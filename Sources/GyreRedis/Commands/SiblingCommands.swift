import GyreBase
import GyreCausality
import GyreData
import GyreMessages
import NIOCore

/// `GYRE.GET` and `GYRE.PUT`: siblings and contexts, in any bucket.
enum SiblingCommands {
    private static let keys = Command.Keys.at(2...2).inBucket { arguments, _ in arguments[1] }

    static let commands: [Command] = [
        .server("gyre.get", arity: 3, [.readOnly, .fast], keys: Self.keys) { arguments, client in
            let name = try Database.name(arguments[1], arguments[2])
            return { done in client.service.ask(.get(GetRequest(name: name))) { done(Self.siblings($0, name)) } }
        },
        .server("gyre.put", arity: -4, [.write, .denyOOM, .blind, .storesArgument], keys: Self.keys) {
            arguments, client in
            let name = try Database.name(arguments[1], arguments[2])
            guard arguments.count <= 5 else { throw ReplyError.arity(arguments) }
            var put = PutRequest(id: client.state.nextID(), name: name, seen: .blind, value: arguments[3])
            if arguments.count == 5 {
                guard let vector = ContextToken(text: String(buffer: arguments[4]))?.vector(for: name) else {
                    throw ReplyError(
                        "ERR the causal context is invalid or belongs to another key; "
                            + "use the context that GYRE.GET returns for this key")
                }
                put.seen = .given(vector)
            }
            return { done in
                client.service.ask(.put(put)) { response in
                    guard case .stored(let context, _, _) = response else { return done(Reply(Failure(response))) }
                    done(.text(ContextToken(context, of: name).text))
                }
            }
        },
    ]

    private static func siblings(_ response: ClientResponse, _ name: ObjectName) -> Reply {
        switch response {
        case .found(let record):
            guard let siblings = try? Siblings(encoded: record) else { return Reply(Failure.corrupt) }
            let versions = siblings.versions.map {
                Reply.array([.bulk($0.value), .bulk($0.metadata.contentType), .text($0.dot.description)])
            }
            return .array([.text(ContextToken(siblings.context, of: name).text), .array(versions)])
        case .notFound(let context): return .array([.text(ContextToken(context, of: name).text), .array([])])
        default: return Reply(Failure(response))
        }
    }
}
