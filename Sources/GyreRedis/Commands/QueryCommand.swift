import GyreBase
import GyreCausality
import GyreExecutor
import GyreMessages
import NIOCore

/// `GYRE.QUERY`: one page of a range in an ordered bucket or a secondary index.
enum QueryCommand {
    private static let options: [Keyword] = ["INDEX", "TERM", "PREFIX", "FROM", "TO", "REV", "LIMIT", "CURSOR"]

    static let command: Command = .server("gyre.query", arity: -2, [.readOnly, .queries]) { arguments, client in
        let request = try Self.request(arguments)
        let service = client.service
        return { done in service.ask(.query(request)) { done(Self.reply(to: request, $0)) } }
    }

    private static func request(_ arguments: Arguments) throws -> QueryRequest {
        // For each of `options`, the position of its value.
        var given = [Int?](repeating: nil, count: Self.options.count)
        var reader = OptionReader(arguments, from: 2)
        while let option = reader.next() {
            guard let place = Self.options.firstIndex(of: option), given[place] == nil else { throw ReplyError.syntax }
            given[place] = try reader.take(option == "REV" ? 0 : 1)
        }
        func position(of option: Keyword) -> Int? { Self.options.firstIndex(of: option).flatMap { given[$0] } }
        func value(of option: Keyword) -> ByteBuffer? { position(of: option).map { arguments[$0] } }

        let limit = try position(of: "LIMIT").map { try arguments.integer($0) }
        do throws(Failure) {
            let bounds = QueryBounds(
                index: value(of: "INDEX"), term: value(of: "TERM"), prefix: value(of: "PREFIX"),
                from: value(of: "FROM"), to: value(of: "TO"))
            var request = try QueryRequest(bucket: arguments[1], bounds, isReversed: position(of: "REV") != nil)
            if let limit { request.limit = Int(clamping: limit) }
            if let cursor = value(of: "CURSOR") { try request.resume(at: String(buffer: cursor)) }
            if let objection = request.objection { throw objection }
            return request
        } catch { throw ReplyError("ERR \(error.explanation)") }
    }

    /// The cursor, and the key, term, context and siblings of each row. A range of keys has no terms.
    private static func reply(to request: QueryRequest, _ response: ClientResponse) -> Reply {
        guard case .queried(let page) = response else { return Reply(Failure(response)) }
        var rows: [Reply] = []
        for row in page.rows {
            guard let (name, found) = try? row.decoded(in: request.range.bucket) else { return Reply(Failure.corrupt) }
            let siblings = found.versions.map { SiblingCommands.sibling($0, withTTLAt: nil) }
            let term: Reply = request.range.termIndex == nil ? .null : .bulk(row.term)
            let context = ContextToken(found.context, of: name).text
            rows.append(.array([.bulk(row.key), term, .text(context), .array(siblings)]))
        }
        return .array([request.cursor(after: page).map { .text($0) } ?? .null, .array(rows)])
    }
}
