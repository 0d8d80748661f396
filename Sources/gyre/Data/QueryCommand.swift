import ArgumentParser
import GyreBase
import GyreCausality
import GyreClient
import GyreMessages
import GyreReports
import GyreSystem
import NIOCore

/// Reads a range of keys or terms.
struct QueryCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "query",
        abstract: "Read a range of keys from an ordered bucket, or find keys by a secondary index.",
        discussion: """
            A bucket is ordered if its name ends in @ordered. Its keys sort by their bytes. The part of a key before \
            its first slash is its group. A range within one group is read from the owners of that group, and any \
            other range from all nodes.

            With --index, the bounds apply to the terms of that index, in any bucket. Such a query involves all nodes. \
            Its rows sort by term and key, and each begins with its term and a tab. Only --json also shows the \
            siblings that lack the term.

            Each value is printed on one line, after its key and a tab, so a key with siblings has several lines. \
            Control characters are escaped. Use --json to get the exact bytes and the causal contexts.

            All rows are printed unless you use --limit. If more may remain, the command then prints a cursor. Pass \
            that to --cursor, with the same bounds, to continue.

            Examples:
              gyre query --bucket readings@ordered --prefix s7/ --from s7/2026-01-05T10
              gyre query --bucket readings@ordered --prefix s7/ --reverse --limit 1
              gyre query --bucket people --index email_bin --term ada@example.com
            """
    )

    @Option(help: "Bucket to read. Without --index, its name must end in @ordered.") var bucket = "default"
    @Option(help: ArgumentHelp("Secondary index to read.", valueName: "name")) var index: String?
    // `.unconditional` takes the next word as the value even if it begins with a dash, as a negative term does.
    @Option(parsing: .unconditional, help: "Return only the keys that have this term.") var term: String?
    @Option(help: "Return only keys or terms that start with this prefix.") var prefix: KeyText?
    @Option(parsing: .unconditional, help: "Lowest key or term to return.") var from: KeyText?
    @Option(parsing: .unconditional, help: "Highest key or term to return.") var to: KeyText?
    @Flag(help: "Return the rows in descending order.") var reverse = false
    @Option(help: "Maximum number of rows. Default: all.") var limit: Int?
    @Option(help: "Cursor returned by a previous query.") var cursor: String?
    @Flag(help: "Print only the keys.") var keysOnly = false
    @Option(
        name: [.customLong("r"), .customLong("reads")],
        help: ArgumentHelp(
            "Read quorum (R) of each row: a number, one, quorum or all. Default: the bucket's setting.",
            valueName: "count"))
    var r: ReplicaCountText?
    @OptionGroup var cluster: ClusterOptions

    func validate() throws {
        guard self.limit ?? 1 > 0 else { throw ValidationError("--limit must be at least 1") }
    }

    func run() async throws {
        var query = Query(
            bucket: self.bucket, reverse: self.reverse, keysOnly: self.keysOnly, reads: self.r?.count ?? .standard)
        query.index = self.index
        query.term = self.term.map(IndexTerm.text)
        query.prefix = self.prefix?.bytes
        query.from = self.from?.bytes
        query.to = self.to?.bytes
        try await self.cluster.withClient { client in
            var cursor = self.cursor == "" ? nil : self.cursor
            var printed = 0
            var hasBegun = false
            let limit = self.limit ?? .max
            repeat {
                let request = try query.request(limit: min(limit - printed, QueryRequest.limitMax), cursor: cursor)
                let page: QueryAnswer
                do { page = try await client.answer(to: request) } catch  where hasBegun {
                    // The unfinished document must not look like a result, and the error needs a line of its own.
                    if self.cluster.json { StandardStreams.writeLine("") }
                    StandardStreams.writeError("gyre: the query is incomplete; continue with --cursor \(cursor ?? "")")
                    throw error
                }
                if self.cluster.json {
                    let opening = !hasBegun ? "{\"rows\":[" : printed > 0 && !page.rows.isEmpty ? "," : ""
                    try Self.printJSON(page, of: request, after: opening, at: try await client.clusterTime())
                } else {
                    try Self.printLines(page, of: request)
                }
                hasBegun = true
                printed += page.rows.count
                cursor = request.cursor(after: page)
            } while cursor != nil && printed < limit

            if self.cluster.json {
                StandardStreams.writeLine("],\"cursor\":\((cursor.map(JSONText.text) ?? .null).line)}")
            } else if let cursor {
                StandardStreams.writeError("gyre: there may be more rows; continue with --cursor \(cursor)")
            }
        }
    }

    private static func printJSON(
        _ page: QueryAnswer, of request: QueryRequest, after opening: String, at now: WallTime
    ) throws(GyreError) {
        var document = ValuesDocument(at: now)
        document.append(raw: opening)
        do { try document.append(rows: page.rows, of: request) } catch { throw GyreError(error) }
        StandardStreams.write(document)
    }

    private static func printLines(_ page: QueryAnswer, of request: QueryRequest) throws(GyreError) {
        var text = ""
        for row in page.rows {
            let term = request.range.termIndex == nil ? "" : TerminalText.escaped(String(buffer: row.term)) + "\t"
            let key = term + KeyText(row.key).word
            guard !request.keysOnly else {
                text += "\(key)\n"
                continue
            }
            let siblings: Siblings
            do { siblings = try row.decoded(in: request.range.bucket).siblings } catch { throw GyreError(error) }
            let versions = siblings.collectionKind == nil ? siblings.versions[...] : siblings.versions.prefix(1)
            for version in versions {
                if let index = request.range.termIndex, !IndexTerms(version.metadata).contains(row.term, in: index) {
                    continue
                }
                text += "\(key)\t\(Self.line(of: version))\n"
            }
        }
        StandardStreams.write(text.utf8)
    }

    private static func line(of version: Version) -> String {
        if let kind = version.collectionKind { return "(a \(StoredCollection.Kind(kind).rawValue))" }
        guard let text = String(validating: version.value.readableBytesView, as: UTF8.self) else {
            return "(\(countText(version.value.readableBytes, "byte")) of binary data)"
        }
        return TerminalText.escaped(text)
    }
}
