import Dispatch
import GyreAdmin
import GyreBase
import GyreLevelDB
import GyreMembership
import GyreMessages
import Logging
import NIOCore

/// Stores the history and the leases of backups in `backups.json` (docs/internals/backups.md#monitoring).
///
/// Confined to the shell's loop.
final class BackupMonitor {
    /// The maximum number of writes that wait for the disk. Further writes are refused.
    private static let writesMax = 16
    private static let exchangeInterval = TimeSpan.seconds(2)
    private static let exchangeTimeout = TimeSpan.seconds(1)

    private(set) var ledger = BackupLedger()
    private var leases = BackupLeases(holders: [:], at: .start)
    /// The known contents of the file. Nil while it is being written, or after a write has failed.
    private var saved: BackupState?
    private var writes = 0
    private var nextExchange = Instant.start
    private var exchanges = 0
    private var gauges = BackupGauges()
    private let file: NoteFile
    /// Writes the file off the loop, so that clients do not wait for its fsync.
    private let queue = DispatchQueue(label: "gyre.backup-monitor")

    /// Reads the file. A damaged file does not stop the node, because the other nodes send it their ledgers.
    init(in directory: DataDirectory, _ log: Logger) {
        self.file = NoteFile("backups.json", in: directory)
        do {
            guard let bytes = try self.file.read() else { return }
            let state = try BackupState(file: bytes)
            self.ledger = state.ledger
            self.leases = BackupLeases(holders: state.leases, at: .start)
            self.saved = state
        } catch {
            self.leases = BackupLeases(holders: nil, at: .start)
            log.warning(
                "cannot read the records of backups", metadata: ["file": "\(self.file.path)", "reason": "\(error)"])
        }
    }

    /// Applies a notice about a backup, such as its start or failure, and answers once the change is on disk.
    func take(
        _ notice: BackupNotice, _ shell: NodeShell, then: @escaping (Result<BackupNotice.Answer, Failure>) -> Void
    ) {
        if let reason = notice.refusal { return then(.failure(.badRequest(reason))) }
        var answer = BackupNotice.Answer()
        do throws(Failure) {
            let busy = try self.leases.apply(notice, at: shell.now.instant)
            answer.busyMilliseconds = busy.map { UInt64(clamping: $0.wholeMilliseconds) }
        } catch { return then(.failure(error)) }
        answer.isLimitRefused = !self.ledger.apply(notice, at: shell.clusterTime.milliseconds)
        if notice.event == .failed {
            shell.notice(
                "a backup has failed", ["destination": "\(notice.destination)", "reason": "\(notice.reason ?? "")"],
                level: .warning)
        }
        self.save(shell) { [answer] failure in
            if let failure { then(.failure(failure)) } else { then(.success(answer)) }
        }
    }

    func show(_ call: QuestionCall<BackupsQuestion>) {
        call.finish(.success(BackupsQuestion.Answer(self.ledger, now: call.shell.clusterTime.milliseconds)))
    }

    func exchange(_ exchange: BackupExchange, _ call: QuestionCall<BackupExchange>) {
        self.merge(exchange.ledger, call.shell)
        call.finish(.success(self.ledger))
    }

    /// Merges another node's ledger into this one. If writing the file fails, the next merge tries again.
    private func merge(_ other: BackupLedger, _ shell: NodeShell) {
        self.ledger.merge(other, at: shell.clusterTime.milliseconds)
        self.save(shell) { _ in }
    }

    /// Updates the metrics, and exchanges ledgers with the next member in turn. Called once a second.
    func onSecond(_ shell: NodeShell) {
        guard !self.ledger.isEmpty else { return }
        let now = shell.clusterTime.milliseconds
        self.gauges.set(self.ledger.records(at: now), at: now)
        guard shell.now.instant >= self.nextExchange, !shell.isStopping else { return }
        self.nextExchange = shell.now.instant.advanced(by: Self.exchangeInterval)
        let peers = shell.members.filter { member in
            member.node != shell.identity.node && member.state != .removed && member.liveness == .alive
        }
        // A ledger is far smaller than the limit of an inquiry, so it can always be encoded.
        guard !peers.isEmpty, let request = try? BackupExchange(self.ledger).request else { return }
        self.exchanges += 1
        let peer = peers[self.exchanges % peers.count]
        shell.ask(.relay(peer.node, request), timeout: Self.exchangeTimeout) { response in
            // A peer that does not answer is asked again in its next turn.
            if let theirs = try? BackupExchange.answer(in: response) { self.merge(theirs, shell) }
        }
    }

    /// Calls `then` with nil once the present state is on the disk.
    private func save(_ shell: NodeShell, then: @escaping (Failure?) -> Void) {
        let state = BackupState(ledger: self.ledger.durable, leases: self.leases.holders)
        if state == self.saved { return then(nil) }
        guard self.writes < Self.writesMax, !shell.isStopping else { return then(.overloaded) }
        self.writes += 1
        self.saved = nil
        let written = shell.loop.makePromise(of: Void.self)
        self.queue.async { [file = self.file] in
            written.completeWith(Result { try file.replace(with: state.file) })
        }
        written.futureResult.assumeIsolated().whenComplete { result in
            self.writes -= 1
            shell.readClock()
            if case .failure(let error) = result {
                return then(.badRequest("\(shell.name) cannot record the backup: \(error)"))
            }
            if self.writes == 0 { self.saved = state }
            then(nil)
        }
    }

    /// Waits for the pending file writes, which must end before the loop stops and the data directory is unlocked.
    func finish() { self.queue.sync {} }
}
