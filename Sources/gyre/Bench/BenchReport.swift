import FoundationEssentials
import GyreBackup
import GyreBase
import GyreReports
import GyreServer

/// Formats the result of a benchmark as text or JSON.
struct BenchReport {
    let command: BenchCommand
    let settings: BenchSettings
    let outcome: BenchOutcome

    private var tallies: [(key: BenchOperation, value: BenchTally)] {
        self.outcome.tallies.sorted { $0.key.rawValue < $1.key.rawValue }
    }

    /// Successful operations of all kinds per second.
    private var ratePerSecond: Double {
        Double(self.outcome.tallies.totals.succeeded) / self.outcome.seconds
    }

    /// The parameters that must be equal for two results to be comparable.
    private var parameters: [(String, JSONText)] {
        let command = self.command
        let cluster = self.outcome.cluster
        func number(_ value: Int?) -> JSONText { value.map { .integer(Int64($0)) } ?? .null }
        func number(_ value: UInt64?) -> JSONText { value.map(JSONText.unsigned) ?? .null }
        return [
            ("workload", .text(command.workload.rawValue)), ("clients", number(command.clients)),
            ("connections", .text(command.connections.rawValue)),
            ("protocol", .text(command.resp.isEmpty ? "gyre" : "resp")), ("keys", number(command.keys)),
            ("value_size", number(command.valueSize.bytes)),
            ("distribution", .text(self.settings.distribution.rawValue)),
            ("seed", number(command.seed)), ("rate", number(command.rate)), ("ops", number(command.ops)),
            ("duration_ms", self.settings.duration.map { .integer($0.wholeMilliseconds) } ?? .null),
            ("warmup_ms", .integer(self.settings.warmUp.wholeMilliseconds)), ("n", number(cluster?.replicas)),
            ("r", number(cluster?.reads)), ("w", number(cluster?.writes)),
        ]
    }

    var json: JSONText {
        let seconds = self.outcome.seconds
        let results: [(String, JSONText)] = [
            ("version", .text(gyreVersion)),
            ("node_versions", self.outcome.cluster.map { .list($0.versions.map(JSONText.text)) } ?? .null),
            ("seconds", .number((seconds * 1_000).rounded() / 1_000)),
            ("per_second", .number(self.ratePerSecond.rounded())), ("machine", machineFacts()),
            ("operations", .object(self.tallies.map { ($0.key.rawValue, $0.value.json(seconds: seconds)) })),
        ]
        return .object(self.parameters + results)
    }

    /// The description of the run that is printed above the table.
    private var settingsLines: [String] {
        let settings = self.settings
        let target = settings.ratePerSecond.map { ", target rate \($0) operations/s" } ?? ""
        let seconds = (self.outcome.seconds * 100).rounded() / 100
        return [
            "workload  \(settings.workload.rawValue): \(settings.workload.summary)",
            "keys      \(settings.keys), \(settings.distribution.rawValue) distribution, "
                + "\(settings.valueBytes)-byte values",
            "clients   \(settings.clients) for \(seconds) s\(target)",
            self.serverLine,
        ]
    }

    private var serverLine: String {
        guard let cluster = self.outcome.cluster else {
            return "server    Redis protocol, measured with gyre \(gyreVersion)"
        }
        let quorums = "N=\(cluster.replicas) R=\(cluster.reads) W=\(cluster.writes)"
        let client = cluster.versions == [gyreVersion] ? "" : ", measured with gyre \(gyreVersion)"
        return "cluster   \(quorums), gyre \(cluster.versions.joined(separator: " and "))\(client)"
    }

    func printTable() {
        let seconds = self.outcome.seconds
        let columns = [
            "operation", "count", "per second", "p50 us", "p90 us", "p99 us", "p99.9 us", "max us", "errors",
        ]
        let all = self.tallies
        let rows = all.map { operation, tally in
            [operation.rawValue]
                + [
                    tally.count, UInt64(Double(tally.count) / seconds), tally.percentile(50), tally.percentile(90),
                    tally.percentile(99), tally.percentile(99.9), tally.most, tally.errorCount,
                ].map { String($0) }
        }
        var lines = ([columns] + rows).map { $0.map { Self.right($0) }.joined() }
        if let width = StandardStreams.columns, lines.contains(where: { $0.count > width }) {
            var table = TextTable(columns.map { .init($0.replacing("second", with: "s"), isNumber: true) })
            for row in rows { table.add(row) }
            lines = table.lines
        }
        for line in self.settingsLines + ["latency   in microseconds (us)", "", lines[0]] {
            StandardStreams.writeLine(line)
        }
        for ((_, tally), line) in zip(all, lines.dropFirst()) {
            StandardStreams.writeLine(line)
            if tally.notFound > 0 {
                StandardStreams.writeLine(
                    "  \(tally.notFound) of these found no value; use --load to write all keys first")
            }
            for (code, count) in tally.errors.sorted(by: { $0.key < $1.key }) where count > 0 {
                StandardStreams.writeLine("  \(countText(count, "error")): \(code)")
            }
        }
        StandardStreams.writeLine("total: \(UInt64(self.ratePerSecond)) operations/s")
    }

    /// Prints the ratio of each operation's rate to its rate in `earlier`, and warns of parameters that differ.
    func printRatios(to earlier: EarlierBench) {
        let differences = self.parameters.compactMap { name, value -> String? in
            guard let before = earlier.fields[name], before != value.line else { return nil }
            return "\(name) was \(before), now \(value.line)"
        }
        if !differences.isEmpty {
            StandardStreams.writeError(
                "gyre: warning: the run in \(earlier.path) used different parameters: "
                    + differences.joined(separator: "; ")
            )
        }
        for (operation, tally) in self.tallies {
            guard let before = earlier.rates[operation.rawValue], before > 0 else {
                StandardStreams.writeError(
                    "gyre: warning: \(earlier.path) has no result for \(operation.rawValue) operations")
                continue
            }
            let ratio = Double(tally.count) / self.outcome.seconds / before
            StandardStreams.writeLine(
                "\(operation.rawValue): \((ratio * 100).rounded() / 100) times the throughput in \(earlier.path)")
        }
    }

    private static func right(_ text: String) -> String {
        String(repeating: " ", count: max(1, 12 - text.count)) + text
    }
}

/// The result of an earlier `gyre bench` run, read for `--compare`.
struct EarlierBench {
    private struct Document: Decodable {
        struct Figures: Decodable {
            let perSecond: Double
            enum CodingKeys: String, CodingKey { case perSecond = "per_second" }
        }

        let operations: [String: Figures]
        let seed: UInt64?
    }

    let path: String
    /// Operations per second, by the name of the operation.
    let rates: [String: Double]
    /// The JSON text of each top-level field, by name. Results written by older versions lack some fields.
    private(set) var fields: [String: String]

    init(path: String) throws {
        let bytes = Array(try StandardStreams.readText(path, bytesMax: 1 << 20).utf8)
        var reader = JSONReader(bytes)
        guard let document = try? JSONDecoder().decode(Document.self, from: Data(bytes)),
            case .object(let fields)? = reader.document()
        else {
            throw CommandFailure(.usage, "\(path) is not a benchmark result; create one with 'gyre bench --out FILE'")
        }
        self.path = path
        self.rates = document.operations.mapValues(\.perSecond)
        self.fields = Dictionary(fields.map { ($0.0, $0.1.line) }) { first, _ in first }
        // Use the decoded seed, because `JSONReader` rounds a number above the range of Int64.
        self.fields["seed"] = document.seed.map { String($0) }
    }
}
