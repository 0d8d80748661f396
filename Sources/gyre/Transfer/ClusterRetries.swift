import ArgumentParser
import GyreClient
import GyreReports
import Synchronization

/// Repeats the requests of an import or export that fail because a node is down or overloaded. Thread-safe.
final class ClusterRetries: Sendable {
    /// The pauses double until they reach a limit, so the retries take about twice as long as their last pause.
    private static let pauseMax = Duration.seconds(30)
    private static let shortPauseMax = Duration.seconds(4)
    private static let silentPauseMax = Duration.seconds(1)

    private let waitsForNodes: Bool
    private let hasWarned = Atomic(false)

    /// Without `waitsForNodes`, a request is given up after about five seconds if too few nodes are reachable.
    init(waitsForNodes: Bool) { self.waitsForNodes = waitsForNodes }

    func run<Value>(_ body: () async throws -> Value) async throws -> Value {
        var pause = Duration.milliseconds(20)
        while true {
            do { return try await body() } catch let error as GyreError {
                let lacksNodes = error.code == .unavailable || error.exitCode == .unreachable
                let limit = lacksNodes && !self.waitsForNodes ? Self.shortPauseMax : Self.pauseMax
                guard [.quorumMissed, .unreachable].contains(error.exitCode), pause < limit else { throw error }
                if pause > Self.silentPauseMax, !self.hasWarned.exchange(true, ordering: .relaxed) {
                    StandardStreams.writeError("retrying: \(error.message)")
                }
                try await Task.sleep(for: pause)
                pause *= 2
            }
        }
    }
}
