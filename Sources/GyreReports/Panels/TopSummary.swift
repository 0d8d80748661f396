import GyreAdmin
package import GyreClient

/// The most requested and the largest keys of a cluster.
package struct TopSummary: Sendable {
    package let hottest: HotKeys
    package let largest: LargestKeys

    /// Asks all nodes, and keeps `count` keys of each kind.
    package static func gather(
        _ client: GyreClient, count: Int = 20, timeout: Duration
    ) async throws(GyreError) -> TopSummary {
        // The two queries run concurrently, so that an unresponsive node causes only one timeout.
        let largest = Task { () -> Result<LargestKeys, GyreError> in
            do throws(GyreError) {
                return .success(try await LargestKeys.gather(client, count: count, timeout: timeout))
            } catch { return .failure(error) }
        }
        defer { largest.cancel() }
        // Request extra keys, because a key that is hot overall may rank lower on each node.
        let answers = try await client.inquire(HotKeysQuestion(count: count + max(count, 50)), timeout: timeout)
        return TopSummary(
            hottest: HotKeys(try ClusterAnswers(answers), count: count), largest: try await largest.value.get())
    }

    /// The reasons why the list of largest keys may be incomplete, other than missing nodes.
    package var warnings: [String] {
        self.largest.warnings.filter { warning in !self.hottest.missing.contains { warning.hasPrefix("\($0.name) ") } }
    }

    package var json: JSONText {
        func rate(_ number: Double) -> JSONText { .number((number * 10).rounded() / 10) }
        let hottest = self.hottest.keys.map { key -> JSONText in
            .object([
                JSONText.field("bucket", bytes: key.bucket), JSONText.field("key", bytes: key.key),
                ("per_second", rate(key.perSecond)),
                ("reads_per_second", rate(key.readsPerSecond)), ("writes_per_second", rate(key.writesPerSecond)),
                ("reads", .unsigned(key.reads)), ("writes", .unsigned(key.writes)),
            ])
        }
        var largest = JSONText.null
        if case .object(let fields) = self.largest.json { largest = fields.first { $0.0 == "keys" }?.1 ?? .null }
        return .object([
            ("seconds", rate(self.hottest.seconds)), ("requests_per_second", rate(self.hottest.requestsPerSecond)),
            ("hottest", .list(hottest)), ("largest", largest),
            ("missing", .list(self.hottest.missing.map(\.json))), ("warnings", .list(self.warnings.map(JSONText.text))),
        ])
    }
}
