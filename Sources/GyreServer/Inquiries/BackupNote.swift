import Dispatch
import GyreBase
import GyreInquiries
import GyreLevelDB
import GyreMessages
import Logging
import NIOCore

/// The last backup that the node was told of, which it keeps in `last-backup.json`. Confined to the shell's loop.
final class BackupNote {
    /// So many wait for the disk at most; one more is refused.
    private static let writesMax = 16

    /// What is on the disk.
    private(set) var last: NotedBackup?
    /// When that came, if it was in this life of the node.
    private(set) var cameAt: Instant?
    /// The starts, results and leases, which have a file of their own that older programs ignore.
    let monitor: BackupMonitor
    private let file: NoteFile
    /// Clients must not wait for the syncs of the file.
    private let queue = DispatchQueue(label: "gyre.backup-note")
    private var writes = 0

    /// Reads the file. One that is damaged is no reason not to serve: other nodes have theirs, and the next backup replaces it.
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

    /// Keeps a backup that has just ended; `then` is called once it is on the disk, or cannot be.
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

    /// A write must not outlast the loop that hears of its end, nor the lock of the directory.
    func finish() {
        self.queue.sync {}
        self.monitor.finish()
    }
}
