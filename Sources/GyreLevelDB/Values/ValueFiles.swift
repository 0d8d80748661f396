import CLevelDBEnvironment
import Glibc
import GyreStorage
import GyreSystem
import NIOCore
import Synchronization

/// A value file that is open for appending. Only the thread that has borrowed it (`ValueFiles.Author`) may write.
struct ValueFile {
    /// Records are aligned to blocks, so that the space of each can be freed separately.
    static let blockBytes: UInt64 = 4_096

    let number: UInt64
    let descriptor: Int32
    /// Where the next record begins.
    var end: UInt64 = 0
}

/// The value files, which store large records outside LevelDB. docs/internals/storage.md explains why.
///
/// `Author` threads append, any thread may read, and the `gyre-space` thread *sweeps* files, which frees the space of
/// replaced records. LevelDB stores the location of each record. Sendable: one lock protects the state, and it is never
/// held during a system call.
final class ValueFiles: Sendable {
    /// A thread that appends records. Each author has its own file.
    enum Author { case writer, preparer, longPreparer }

    /// How appended data is written back to the disk before the fsync.
    enum Pace {
        /// Writeback starts early and runs concurrently with further writes.
        case early
        /// Each step waits for its writeback, so that other I/O is delayed by at most one step.
        case steady

        fileprivate var stepBytes: Int { self == .steady ? 128 << 10 : 512 << 10 }
    }

    /// While a pin exists, no space is freed in the files that its `StoreView` may refer to.
    final class Pin: Sendable {
        private let files: ValueFiles

        /// Protects all files, including future ones.
        init(_ files: ValueFiles) {
            self.files = files
            files.state.withLock { $0.pins[ObjectIdentifier(self)] = UInt64.max }
        }

        deinit {
            let id = ObjectIdentifier(self)
            self.files.state.withLock { $0.pins[id] = nil }
        }

        /// Restricts the pin to the files that exist now, so that space can be freed in files created later.
        func limitToExistingFiles() {
            self.files.state.withLock { state in
                let last = state.last
                state.pins[ObjectIdentifier(self)] = last
            }
        }
    }

    /// A new file is started when the current one reaches this size.
    private static let fileBytesMost: UInt64 = 64 << 20
    /// A file with this much garbage is swept at once. With less, the sweep waits until the garbage stops growing.
    private static let garbageMost: UInt64 = 4 << 20
    /// The number of files that one sweep examines, in addition to the deferred files.
    private static let filesPerSweep = 8
    private static let punchStepBytes: UInt64 = 4 << 20
    private static let punchRestMicroseconds: UInt32 = 1_000
    static let prefix = "values-"

    private struct Garbage {
        var bytes: UInt64 = 0
        /// Whether no garbage has been added since the last check.
        var isOld = false
        /// Whether an earlier sweep of this file was deferred.
        var isPutOff = false
    }

    private struct State {
        /// The number of the latest file.
        var last: UInt64 = 0
        /// The current file of each author, while the author is not using it.
        var idle: [Author: ValueFile] = [:]
        /// The number of the file that each author has borrowed.
        var lent: [Author: UInt64] = [:]
        var garbage: [UInt64: Garbage] = [:]
        /// The files that were deleted or truncated, and must not receive further records.
        var retired: Set<UInt64> = []
        /// The number of the last file that each `Pin` protects.
        var pins: [ObjectIdentifier: UInt64] = [:]

        func isPinned(_ number: UInt64) -> Bool { self.pins.values.contains { number <= $0 } }
    }

    private let directory: PinnedDirectory
    private var path: String { self.directory.path }
    /// Whether space is freed by rewriting files instead of punching holes.
    private let isRewriting: Bool
    private let state: Mutex<State>
    /// Whether system calls are retried if they fail for lack of disk space or file descriptors.
    private let waits = Atomic<Bool>(true)

    /// Finds the value files in a store's directory. Files from an earlier incarnation are gradually checked for
    /// garbage.
    init(in directory: PinnedDirectory, isRewriting: Bool?) {
        let path = directory.path
        self.directory = directory
        self.isRewriting = isRewriting ?? Files.isOnBtrfs(path)
        var state = State()
        for name in Files.names(inDirectory: path) {
            guard name.hasPrefix(Self.prefix), let number = UInt64(name.dropFirst(Self.prefix.count)) else { continue }
            state.last = max(state.last, number)
            state.garbage[number] = Garbage(isOld: true)
        }
        self.state = Mutex(state)
    }

    deinit {
        for idle in self.state.withLock({ $0.idle }).values { close(idle.descriptor) }
    }

    /// Whether the store has any value files, or has had one since it was opened.
    var isUsed: Bool { self.state.withLock { $0.last > 0 } }

    /// The number of the latest file.
    var last: UInt64 { self.state.withLock { $0.last } }

    /// Makes sure that no further record is written to the file with this number, which is missing or truncated.
    func retire(_ number: UInt64) {
        self.state.withLock { state in
            state.retired.insert(number)
            state.last = max(state.last, number)
        }
    }

    /// Whether an author may be appending to this file now.
    func isLent(_ number: UInt64) -> Bool { self.state.withLock { $0.lent.values.contains(number) } }

    /// Makes calls fail instead of waiting for disk space, so that the store can be closed.
    func stopWaiting() { self.waits.store(false, ordering: .relaxed) }

    func name(_ number: UInt64) -> String { "\(self.path)/\(Self.prefix)\(number)" }

    /// Makes a system call, and retries it after an interruption or a lack of disk space or file descriptors.
    private func call(_ body: () -> Int) -> Int {
        while true {
            let result = body()
            if result >= 0 { return result }
            switch errno {
            case EINTR: continue
            case ENOSPC, EDQUOT, EMFILE, ENFILE:
                guard self.waits.load(ordering: .relaxed) else { return result }
                usleep(50_000)
            default: return result
            }
        }
    }

    private func failure(_ call: String, _ number: UInt64) -> StorageFailure {
        StorageFailure("failed to store a large value: \(FileError(call, self.name(number)))")
    }

    // MARK: - Authors

    /// Lends an author the file that its next records go to.
    func lend(to author: Author) throws(StorageFailure) -> ValueFile {
        let (idle, next) = self.state.withLock { state -> (ValueFile?, UInt64) in
            let idle = state.idle.removeValue(forKey: author)
            let next =
                idle.flatMap { $0.end < Self.fileBytesMost && !state.retired.contains($0.number) ? $0.number : nil }
                ?? state.last + 1
            state.last = max(state.last, next)
            state.lent[author] = next
            return (idle, next)
        }
        if let idle {
            if idle.number == next { return idle }
            try self.finish(idle)
        }
        let descriptor = self.call { Int(open(self.name(next), O_WRONLY | O_CREAT | O_TRUNC | O_CLOEXEC, 0o644)) }
        guard descriptor >= 0 else { throw self.failure("create", next) }
        do throws(FileError) { try Directories.sync(self.path) } catch { throw StorageFailure("\(error)") }
        return ValueFile(number: next, descriptor: Int32(descriptor))
    }

    /// Takes back a borrowed file once LevelDB has indexed the new records. `garbage` lists the places that LevelDB no
    /// longer refers to.
    func takeBack(_ file: ValueFile?, from author: Author, garbage: [ValuePlace]) {
        self.state.withLock { state in
            if let file { (state.idle[author], state.lent[author]) = (file, nil) }
            for place in garbage {
                state.garbage[place.file, default: Garbage()].bytes += place.end - place.offset
                state.garbage[place.file]?.isOld = false
            }
        }
    }

    /// Appends `head` and `body` to a borrowed file. They are written in one call, because Linux caches a file in
    /// chunks of the size in which it was written.
    func write(_ head: ByteBuffer, _ body: ByteBuffer, to file: inout ValueFile, pace: Pace?) throws(StorageFailure) {
        let step = pace?.stepBytes ?? .max
        var written = 0
        while written < head.readableBytes + body.readableBytes {
            let count = head.withUnsafeReadableBytes { head in
                body.withUnsafeReadableBytes { body in
                    let first = head.dropFirst(written)
                    let second = body.dropFirst(max(0, written - head.count)).prefix(max(0, step - first.count))
                    let parts = [first, second].map(UnsafeRawBufferPointer.init(rebasing:)).map {
                        iovec(iov_base: UnsafeMutableRawPointer(mutating: $0.baseAddress), iov_len: $0.count)
                    }
                    return self.call { pwritev(file.descriptor, parts, 2, off_t(file.end) + off_t(written)) }
                }
            }
            guard count >= 0 else { throw self.failure("write", file.number) }
            written += count
            let end = Int(file.end) + written
            if end / step != (end - count) / step, gyre_write_out(file.descriptor, pace == .steady) != 0 {
                throw self.failure("sync_file_range", file.number)
            }
        }
        file.end += UInt64(written)
    }

    func sync(_ file: ValueFile) throws(StorageFailure) {
        guard fdatasync(file.descriptor) == 0 else { throw self.failure("sync", file.number) }
    }

    private func finish(_ file: ValueFile) throws(StorageFailure) {
        defer { close(file.descriptor) }
        try self.sync(file)
    }

    // MARK: - Readers

    /// Reads the bytes at `place`. Returns nil if they are missing or unreadable.
    func read(_ place: ValuePlace) throws(StorageFailure) -> ByteBuffer? {
        guard let descriptor = try self.openFile(of: place) else { return nil }
        defer { close(descriptor) }
        var buffer = ByteBufferAllocator().buffer(capacity: Int(place.length))
        return self.read(descriptor, at: place.offset, count: Int(place.length), into: &buffer) ? buffer : nil
    }

    /// Reads at most the first `count` bytes at `place`. Returns nil if they cannot be read.
    func readBeginning(_ place: ValuePlace, count: Int) throws(StorageFailure) -> ByteBuffer? {
        try self.read(ValuePlace(file: place.file, offset: place.offset, length: min(place.length, UInt32(count))))
    }

    /// Appends a part of the run at `place` to `buffer`. Returns false and appends nothing if the run cannot be read.
    func readRun(_ place: ValuePlace, part: Range<Int>, into buffer: inout ByteBuffer) throws(StorageFailure) -> Bool {
        guard let descriptor = try self.openFile(of: place) else { return false }
        defer { close(descriptor) }
        let end = buffer.writerIndex
        var version = ByteBuffer()
        // The version byte is read last, so that it also reveals a hole that was punched during the read.
        guard self.read(descriptor, at: place.offset + UInt64(part.lowerBound), count: part.count, into: &buffer),
            self.read(descriptor, at: place.offset, count: 1, into: &version),
            version.readInteger(as: UInt8.self) == RecordFormat.version
        else {
            buffer.moveWriterIndex(to: end)
            return false
        }
        return true
    }

    /// Opens the file of `place` for reading. Returns nil if the file is missing or too short.
    private func openFile(of place: ValuePlace) throws(StorageFailure) -> Int32? {
        let descriptor = Int32(self.call { Int(open(self.name(place.file), O_RDONLY | O_CLOEXEC)) })
        guard descriptor >= 0 else {
            guard errno == EMFILE || errno == ENFILE else { return nil }
            throw StorageFailure("cannot read a large value: no file descriptors are available")
        }
        var status = stat()
        guard fstat(descriptor, &status) == 0, place.offset <= UInt64(status.st_size),
            UInt64(place.length) <= UInt64(status.st_size) - place.offset
        else {
            close(descriptor)
            return nil
        }
        return descriptor
    }

    private func read(_ descriptor: Int32, at offset: UInt64, count: Int, into buffer: inout ByteBuffer) -> Bool {
        var done = 0
        while done < count {
            let left = count - done
            let position = off_t(offset) + off_t(done)
            let bytesRead = buffer.writeWithUnsafeMutableBytes(minimumWritableBytes: left) { bytes in
                max(0, self.call { pread(descriptor, bytes.baseAddress, left, position) })
            }
            if bytesRead == 0 { return false }
            done += bytesRead
        }
        return true
    }

    // MARK: - Space

    /// Returns the files that are due for a sweep, and the bytes that recently became garbage in each. No author
    /// appends to these files any more.
    func due() -> [(number: UInt64, lost: UInt64)] {
        let (due, ended) = self.state.withLock { state -> ([(UInt64, UInt64)], [ValueFile]) in
            var due: [(UInt64, UInt64)] = []
            var ended: [ValueFile] = []
            var left = Self.filesPerSweep
            for (number, garbage) in state.garbage
            where (left > 0 || garbage.isPutOff) && !state.lent.values.contains(number) && !state.isPinned(number) {
                state.garbage[number]?.isOld = true
                guard garbage.isOld || garbage.isPutOff || garbage.bytes >= Self.garbageMost else { continue }
                if let (author, idle) = state.idle.first(where: { $0.value.number == number }) {
                    // An author's current file is closed for a sweep only if the garbage justifies starting a new file.
                    guard garbage.bytes >= min(Self.garbageMost, idle.end / 2) else { continue }
                    ended.append(idle)
                    state.idle[author] = nil
                }
                state.garbage[number] = nil
                if !garbage.isPutOff { left -= 1 }
                due.append((number, garbage.isOld ? 0 : garbage.bytes))
            }
            return (due, ended)
        }
        for file in ended {
            // Errors are ignored. The file has unsynced data only if the durability setting does not promise a sync per
            // commit.
            fdatasync(file.descriptor)
            close(file.descriptor)
        }
        return due
    }

    /// Whether a view may refer to values in this file that the store has replaced.
    func isPinned(_ number: UInt64) -> Bool { self.state.withLock { $0.isPinned(number) } }

    /// Defers the sweep of a due file, so that `due` returns it again.
    func putOff(_ number: UInt64) { self.state.withLock { $0.garbage[number, default: Garbage()].isPutOff = true } }

    /// Frees all space outside the places in `living`, which must be sorted by offset. Deletes the file if `living` is
    /// empty.
    func sweep(_ number: UInt64, living: [ValuePlace]) {
        let name = self.name(number)
        defer { if living.isEmpty { unlink(name) } }
        if self.isRewriting {
            // After a failure the file stays as it is, until it has more garbage or the node restarts.
            if !living.isEmpty { try? self.rewriteIfSparse(number, living: living) }
            return
        }
        let descriptor = open(name, O_WRONLY | O_CLOEXEC)
        guard descriptor >= 0 else { return }
        defer { close(descriptor) }
        var end: UInt64 = 0
        for place in living {
            Self.punch(descriptor, from: end, to: place.offset)
            end = place.end
        }
        var status = stat()
        guard fstat(descriptor, &status) == 0 else { return }
        Self.punch(descriptor, from: end, to: UInt64(clamping: status.st_size) + ValueFile.blockBytes)
    }

    /// Frees a range in steps, because the syncs of the log may have to wait while the disk discards the blocks.
    private static func punch(_ descriptor: Int32, from start: UInt64, to end: UInt64) {
        var offset = start
        while offset < end {
            if offset > start { usleep(Self.punchRestMicroseconds) }
            let count = min(end - offset, Self.punchStepBytes)
            // On a file system without holes, the space is freed only when the whole file is deleted.
            guard gyre_punch_hole(descriptor, offset, count) == 0 else { return }
            offset += count
        }
    }
}
