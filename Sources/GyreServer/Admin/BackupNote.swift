import Dispatch
import GyreAdmin
import GyreBase
import GyreLevelDB
import GyreMessages
import Logging
import NIOCore

/// The last backup that was reported to this node, which is stored in `last-backup.json`. Confined to the shell's loop.
final class BackupNote {
    /// The maximum number of writes that wait for the disk. Further writes are refused.
    private static let writesMax = 16

    /// The backup that is recorded on disk.
    private(set) var last: NotedBackup?
    /// When the last backup was reported, if that happened in this incarnation.
    private(set) var cameAt: Instant?
    /// The starts, results and leases of backups. They have a separate file.
    let monitor: BackupMonitor
    private let file: NoteFile
    /// Writes the file off the loop, so that clients do not wait for its fsync.
    private let queue = DispatchQueue(label: "gyre.backup-note")
    private var writes = 0

    /// Reads the file. A damaged file does not stop the node, because other nodes have their own and the next backup
    /// replaces it.
    init(in directory: DataDirectory, _ log: Logger) {
        self.monitor = BackupMonitor(in: directory, log)
        self.file = NoteFile("last-backup.json", in: directory)
        var reason = "the file is corrupt"
        do {
            guard let bytes = try self.file.read() else { return }
            self.last = NotedBackup(file: bytes)
        } catch { reason = "\(error)" }
        guard self.last == nil else { return }
        log.warning(
            "cannot read the record of the last backup",
            metadata: ["file": "\(self.file.path)", "reason": "\(reason)"])
    }

    /// Records a backup that has just ended. `then` is called once the write has succeeded or failed.
    func keep(
        _ backup: BackupEnded, _ shell: NodeShell, then: @escaping (Result<BackupEnded.Answer, Failure>) -> Void
    ) {
        guard backup.path.utf8.count <= BackupEnded.pathBytesMax else {
            return then(.failure(.badRequest("the path must be at most \(BackupEnded.pathBytesMax) bytes long")))
        }
        guard self.writes < Self.writesMax, !shell.isStopping else { return then(.failure(.overloaded)) }
        self.writes += 1
        self.cameAt = shell.now.instant
        let (noted, file) = (NotedBackup(backup, ended: shell.clusterTime.milliseconds), self.file)
        let written = shell.loop.makePromise(of: Void.self)
        self.queue.async { written.completeWith(Result { try file.replace(with: noted.file) }) }
        written.futureResult.assumeIsolated().whenComplete { result in
            self.writes -= 1
            shell.readClock()
            if case .success = result { self.last = noted }
            then(
                result.map { BackupEnded.Answer() }.mapError {
                    .badRequest("\(shell.name) cannot record the backup: \($0)")
                })
        }
    }

    /// Waits for the pending file writes, which must end before the loop stops and the data directory is unlocked.
    func finish() {
        self.queue.sync {}
        self.monitor.finish()
    }
}
