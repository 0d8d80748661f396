import ArgumentParser
import GyreBase
import GyreMembership

/// What `--clean` does at the end.
extension BenchCommand {
    /// Requests under way at once, at least: nobody measures how long one takes.
    private static let cleaners = 256

    /// Deletes the keys that were written, and only those: the bucket may hold others.
    func clean(_ written: BenchMarks, _ settings: BenchSettings, _ seeds: [PeerAddress]) async throws {
        guard written.count > 0 else { return }
        var cleaning = settings
        cleaning.deletes = written
        cleaning.clients = max(settings.clients, Self.cleaners)
        cleaning.ownConnections = false
        cleaning.timeout = max(settings.timeout, .seconds(10))
        let outcome = try await self.execute(cleaning, seeds, live: false)
        let tally = outcome.tallies[.delete]
        let left = written.count - min(written.count, (tally?.count ?? 0) + (tally?.notFound ?? 0))
        guard left > 0 else { return }
        let code = outcome.signal.map { ExitCode.interrupted(by: $0) } ?? .quorumMissed
        guard settings.resp.isEmpty else {
            throw CommandFailure(
                code, "\(left) keys of the bench are left on the server; they begin with \(settings.keyPrefix)")
        }
        throw CommandFailure(
            code,
            "\(left) keys of the bench are left in the bucket \(settings.bucket); 'gyre delete --bucket \(settings.bucket)"
                + " --prefix key' deletes all that begin so")
    }
}
