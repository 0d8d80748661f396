import ArgumentParser
import GyreBase
import GyreCausality
import GyreClient
import GyreImportExport
import GyreMessages
import GyreReports
import NIOCore

/// Runs the gets, puts and deletes of a file.
struct BatchCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "batch",
        abstract: "Run many gets, puts and deletes from a file.",
        discussion: """
            Each line of the file is one operation in JSON:
              {"op": "get", "key": "a"}
              {"op": "put", "key": "b", "value": "x", "content_type": "text/plain"}
              {"op": "put", "key": "c", "value": "y", "ttl": "30m"}
              {"op": "delete", "key": "d"}

            Use key_base64 and value_base64 for binary data, and "indexes":{"year_int":[1815]} for the terms of a put. A put or delete replaces the values that it finds, as \
            'gyre put' does. With the field context, it replaces only the values that this context covers.

            The whole file is checked before anything runs. The operations are not atomic, and run concurrently, but \
            those on the same key keep their order. Each prints one line of JSON with an HTTP status, in the order of \
            the file. If an operation fails, the exit code is that of the first failure. A missing key is no failure.
            """
    )

    /// The file is held in memory.
    private static let fileBytesMax = 256 << 20
    /// A line has a few values, so this limit only keeps an invalid line from taking much memory.
    private static let lineValuesMax = 1_000

    @Argument(
        help: "File of JSON Lines, or - for standard input.", completion: .file(), transform: HomePath.expanded)
    var file: String
    @Option(help: "Bucket that contains the keys.") var bucket = "default"
    @OptionGroup var quorums: QuorumOptions
    @OptionGroup var cluster: ClusterOptions

    func run() async throws {
        try await self.cluster.withClient { client in
            let operations = try self.operations()
            var batch = KeyBatch(in: try await client.bucket(self.bucket)) { client.nextRequestID() }
            batch.reads = self.quorums.reads.size
            batch.writes = self.quorums.writes.size
            batch.putsReplace = true
            var failures: [GyreError] = []
            var rest = operations[...]
            while !rest.isEmpty {
                let part = Self.firstBatch(of: rest)
                rest = rest.dropFirst(part.count)
                failures += try await Self.run(part, as: batch, client)
            }
            guard let first = failures.first else { return }
            StandardStreams.writeError(
                "gyre: \(failures.count) of \(countText(operations.count, "operation")) failed: \(first.commandText)")
            throw first.exitCode
        }
    }

    /// Runs one batch, prints its results, and returns its failures.
    private static func run(
        _ operations: [BatchOperation], as batch: KeyBatch, _ client: GyreClient
    ) async throws -> [GyreError] {
        // A failure after the batch would hide its results, so the time is asked for first.
        var document = ValuesDocument(at: try await client.clusterTime())
        let outcomes = await batch.run(operations) { await client.call(all: $0) }
        var failures: [GyreError] = []
        for (operation, outcome) in zip(operations, outcomes) {
            document.append(outcome, of: operation.name, describe: \.commandJSON)
            document.append(raw: "\n")
            if case .failed(let error) = outcome { failures.append(error) }
        }
        StandardStreams.write(document)
        return failures
    }

    /// The first operations that fit in one batch and have distinct keys.
    private static func firstBatch(of operations: ArraySlice<BatchOperation>) -> [BatchOperation] {
        var names: Set<ObjectName> = []
        var bytes = 0
        let part = operations.prefix(KeyBatch.operationsMax).prefix { operation in
            defer { bytes += operation.value.readableBytes }
            return bytes < KeyBatch.bytesMax && names.insert(operation.name).inserted
        }
        return Array(part)
    }

    private func operations() throws -> [BatchOperation] {
        let text = try StandardStreams.readText(self.file, bytesMax: Self.fileBytesMax)
        let source = self.file == "-" ? "standard input" : self.file
        let bucket = ByteBuffer(string: self.bucket)
        var operations: [BatchOperation] = []
        for (index, line) in text.utf8.split(separator: UInt8(ascii: "\n"), omittingEmptySubsequences: false)
            .enumerated()
        where line.contains(where: { $0 > UInt8(ascii: " ") }) {
            var reader = JSONReader(Array(line), valuesMax: Self.lineValuesMax)
            guard let json = reader.document() else {
                throw CommandFailure(
                    .inputOutput, "\(source), line \(index + 1): each line must be one JSON object; nothing was changed"
                )
            }
            do throws(GyreError) {
                operations.append(try BatchOperation(json, in: bucket, place: "\(source), line \(index + 1)"))
            } catch { throw CommandFailure(.inputOutput, error.commandText) }
        }
        return operations
    }
}
