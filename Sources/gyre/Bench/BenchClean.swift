import ArgumentParser
import GyreBackup
import GyreBase
import GyreMembership
import GyreReports

/// Implements `--clean`.
extension BenchCommand {
    /// The minimum number of concurrent deletes. High concurrency is harmless, because their latency is not measured.
    private static let cleaners = 256

    /// Deletes only the keys that the benchmark wrote, because the bucket may contain other keys.
    func clean(_ written: BenchMarks, _ settings: BenchSettings, _ seeds: [PeerAddress]) async throws {
        guard written.count > 0 else { return }
        var cleaning = settings
        cleaning.deletes = written
        cleaning.clients = max(settings.clients, Self.cleaners)
        cleaning.ownConnections = false
        cleaning.timeout = max(settings.timeout, .seconds(10))
        let outcome = try await self.execute(cleaning, seeds, live: false)
        let tally = outcome.tallies[.delete]
        let left = written.count - min(written.count, tally?.count ?? 0)
        guard left > 0 else { return }
        let code = outcome.signal.map { ExitCode.interrupted(by: $0) } ?? .quorumMissed
        guard settings.resp.isEmpty else {
            throw CommandFailure(
                code,
                "could not delete \(countText(left, "benchmark key")) from the server; benchmark keys "
                    + "start with \(settings.keyPrefix)", mayHaveHappened: true
            )
        }
        throw CommandFailure(
            code,
            "could not delete \(countText(left, "benchmark key")) from bucket \(settings.bucket); benchmark keys "
                + "are named key0, key1 and so on", mayHaveHappened: true
        )
    }
}
