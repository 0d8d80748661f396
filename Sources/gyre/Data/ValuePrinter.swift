import ArgumentParser
import GyreBase
import GyreCausality
import GyreClient
import GyreReports
import GyreSystem
import NIOCore

/// Prints a key that was read from a cluster or a backup.
struct ValuePrinter {
    let bucket: String
    let key: KeyText
    /// The time of the read, in milliseconds since 1970.
    let now: UInt64
    var json = false
    /// Whether to print only the bytes of the value.
    var raw = false
    /// Whether to print the metadata instead of the value.
    var head = false

    /// Prints the values, or the `members` of a collection. Throws `ExitCode.notFound` if there is nothing to print.
    func print(_ result: GetResult, _ collection: StoredCollection?) throws {
        // A hash whose fields have all expired is still stored, but must be reported as not found.
        if !result.isFound || collection.map({ $0.all.isEmpty && $0.kind != .stream }) == true {
            if self.json {
                StandardStreams.writeLine(
                    JSONText.object([("error", .text("notFound")), ("context", .text(result.context.text))]).line)
            }
            StandardStreams.writeError(
                "gyre: key '\(self.key.word)' not found in bucket '\(self.bucket)'")
            throw ExitCode.notFound
        }
        if self.json { return self.printJSON(result, collection) }
        if self.head { return self.printHeads(result) }
        if self.raw, result.siblings.allSatisfy({ $0.collectionKind != nil }) {
            throw CommandFailure(
                .usage, "the key holds a collection, which has no raw value; omit --raw, or use --json instead")
        }
        guard let collection, !self.raw else { return try self.printValues(result) }
        try CollectionCommand.printMembers(collection)
    }

    private func printValues(_ result: GetResult) throws {
        guard result.siblings.count > 1 else {
            self.printValue(result.siblings[0], "to save the value, repeat the command with --raw >FILE")
            if !self.raw { StandardStreams.writeLine("") }
            return
        }
        guard !self.raw else {
            throw CommandFailure(
                .siblings,
                "the key has \(result.siblings.count) siblings, but --raw can print only one value. Omit "
                    + "--raw to see them, and replace them with 'gyre put --context'.")
        }
        for (index, sibling) in result.siblings.enumerated() {
            StandardStreams.write("\(index + 1)) ".utf8)
            if sibling.collectionKind != nil {
                StandardStreams.write("a collection (\(TerminalText.escaped(sibling.contentType)))".utf8)
            } else {
                self.printValue(sibling)
            }
            StandardStreams.writeLine("")
        }
        StandardStreams.writeLine("context \(result.context)")
    }

    /// Prints the bytes of a value. On a terminal, control characters are escaped. A binary value is summarized there,
    /// followed by `way`, which explains how to get the exact bytes.
    private func printValue(_ sibling: Sibling, _ way: String = "to see all siblings, repeat the command with --json") {
        let bytes = sibling.value.readableBytesView
        guard StandardStreams.isTerminal, !self.raw else { return StandardStreams.write(bytes) }
        if !bytes.contains(0), let text = String(validating: bytes, as: UTF8.self) {
            return StandardStreams.write(TerminalText.escaped(text, keeping: ["\n", "\t"]).utf8)
        }
        let type = sibling.contentType.isEmpty ? "" : " (\(sibling.contentType))"
        let first = bytes.prefix(8).map { String(UInt16($0) + 0x100, radix: 16).dropFirst() }.joined(separator: " ")
        StandardStreams.writeLine(
            "\(countText(bytes.count, "byte")) of binary data\(type): \(first)\(bytes.count > 8 ? " …" : "")")
        StandardStreams.write(way.utf8)
    }

    private func printHeads(_ result: GetResult) {
        for sibling in result.siblings {
            var line =
                "dot \(sibling.dot)  modified \(RFC3339.format(WallTime(milliseconds: sibling.modifiedMilliseconds), precision: .milliseconds))"
            if !sibling.contentType.isEmpty { line += "  content-type \(sibling.contentType)" }
            if let left = self.secondsLeft(sibling) { line += "  ttl \(left)s" }
            for index in sibling.terms.indexes {
                for term in index.terms {
                    line += "  index \(index.name)=\(TerminalText.escaped(String(buffer: term)))"
                }
            }
            StandardStreams.writeLine(line)
        }
        StandardStreams.writeLine("context \(result.context)")
    }

    private func printJSON(_ result: GetResult, _ collection: StoredCollection?) {
        let siblings = result.siblings.map { sibling in
            let showsValue = !self.head && sibling.collectionKind == nil
            return JSONText.object([
                ("value_base64", showsValue ? .text(base64(sibling.value.readableBytesView)) : .null),
                ("content_type", .text(sibling.contentType)),
                (
                    "modified",
                    .text(
                        RFC3339.format(WallTime(milliseconds: sibling.modifiedMilliseconds), precision: .milliseconds))
                ),
                ("dot", .text(sibling.dot)), ("indexes", sibling.terms.json),
                ("ttl_s", self.secondsLeft(sibling).map(JSONText.unsigned) ?? .null),
            ])
        }
        var fields: [(String, JSONText)] = [
            ("bucket", .text(self.bucket)), self.key.field,
            ("context", .text(result.context.text)), ("siblings", .list(siblings)),
        ]
        if let collection, collection.kind != .stream { fields += CollectionCommand.fields(collection) }
        StandardStreams.writeLine(JSONText.object(fields).line)
    }

    private func secondsLeft(_ sibling: Sibling) -> UInt64? {
        guard let expiry = sibling.expiryMilliseconds else { return nil }
        return expiry > self.now ? (expiry - self.now + 999) / 1_000 : 0
    }
}
