import Foundation
import Glibc
import Synchronization

/// A process that cannot be started, or that does not do in time what a test waits for.
package struct ProcessError: Error, CustomStringConvertible {
    package let description: String

    init(_ description: String) { self.description = description }
}

/// A process that a test has started, with its output in files. It is killed when this object is released.
package final class ChildProcess: Sendable {
    /// The processes that `endAllOnSignals` kills.
    private static let running = Mutex<[pid_t]>([])

    package let pid: Int32
    /// Read immediately before the process was created.
    package let startedAt: ContinuousClock.Instant
    /// The result of `waitpid`, once the process has ended.
    private let status = Mutex<Int32?>(nil)

    /// Starts `path` in `GyreProgram.environment`. Standard output replaces the file `out`, and standard error is appended to `error`.
    package init(_ path: String, _ arguments: [String], out: String, error: String) throws {
        var actions = posix_spawn_file_actions_t()
        posix_spawn_file_actions_init(&actions)
        defer { posix_spawn_file_actions_destroy(&actions) }
        posix_spawn_file_actions_addopen(&actions, 0, "/dev/null", O_RDONLY, 0)
        posix_spawn_file_actions_addopen(&actions, 1, out, O_WRONLY | O_CREAT | O_TRUNC, 0o644)
        posix_spawn_file_actions_addopen(&actions, 2, error, O_WRONLY | O_CREAT | O_APPEND, 0o644)
        try Self.closeOtherDescriptors(&actions)
        // The output of an earlier process must not be mistaken for this one's.
        unlink(out)

        // Dispatch blocks signals on its threads, and the process would inherit that.
        var attributes = posix_spawnattr_t()
        posix_spawnattr_init(&attributes)
        defer { posix_spawnattr_destroy(&attributes) }
        var noSignals = sigset_t()
        posix_spawnattr_setsigmask(&attributes, &noSignals)
        posix_spawnattr_setflags(&attributes, Int16(POSIX_SPAWN_SETSIGMASK))

        let environment = GyreProgram.environment.map { "\($0.key)=\($0.value)" }
        var argumentPointers: [UnsafeMutablePointer<CChar>?] = ([path] + arguments).map { strdup($0) } + [nil]
        var environmentPointers: [UnsafeMutablePointer<CChar>?] = environment.map { strdup($0) } + [nil]
        defer { for pointer in argumentPointers + environmentPointers { free(pointer) } }
        var pid: pid_t = 0
        let startedAt = ContinuousClock.now
        let code = Self.running.withLock { running in
            let code = posix_spawn(&pid, path, &actions, &attributes, &argumentPointers, &environmentPointers)
            if code == 0 { running.append(pid) }
            return code
        }
        guard code == 0 else { throw ProcessError("cannot start \(path): \(String(cString: strerror(code)))") }
        self.pid = pid
        self.startedAt = startedAt
    }

    deinit { self.kill() }

    /// Keeps the process from inheriting the pipes and sockets of other tests, which wait for those to be closed.
    private static func closeOtherDescriptors(_ actions: inout posix_spawn_file_actions_t) throws {
        typealias AddCloseFrom = @convention(c) (UnsafeMutablePointer<posix_spawn_file_actions_t>, Int32) -> Int32
        // The module Glibc does not declare GNU extensions.
        guard let symbol = dlsym(nil, "posix_spawn_file_actions_addclosefrom_np"),
            unsafeBitCast(symbol, to: AddCloseFrom.self)(&actions, STDERR_FILENO + 1) == 0
        else { throw ProcessError("cannot start a process: glibc 2.34 or later is required") }
    }

    /// The exit code, or the negated number of the signal that ended the process. Nil while it runs.
    package var exitCode: Int32? {
        self.reap(options: WNOHANG).map { $0 & 0x7f == 0 ? ($0 >> 8) & 0xff : -($0 & 0x7f) }
    }

    package var isRunning: Bool { self.exitCode == nil }

    /// Sends a signal, unless the process has ended.
    package func send(_ signal: Int32) { if self.isRunning { Glibc.kill(self.pid, signal) } }

    /// Sends SIGKILL and blocks until the process has ended.
    package func kill() {
        self.send(SIGKILL)
        _ = self.reap(options: 0)
    }

    /// Waits for the end of the process and returns `exitCode`.
    package func ended(within limit: Duration = .seconds(20)) async throws -> Int32 {
        let deadline = ContinuousClock.now + limit
        while true {
            if let code = self.exitCode { return code }
            guard .now < deadline else { throw ProcessError("process \(self.pid) did not end within \(limit)") }
            try await Task.sleep(for: .milliseconds(2))
        }
    }

    private func reap(options: Int32) -> Int32? {
        self.status.withLock { known in
            var status: Int32 = 0
            guard known == nil, waitpid(self.pid, &status, options) == self.pid else { return known }
            known = status
            Self.running.withLock { $0.removeAll { $0 == self.pid } }
            return status
        }
    }

    /// Makes SIGINT, SIGTERM and SIGHUP kill all children before they end this program.
    package static func endAllOnSignals() {
        for number in [SIGINT, SIGTERM, SIGHUP] {
            signal(number) { number in
                // A signal handler must not wait for a lock.
                _ = ChildProcess.running.withLockIfAvailable { running in
                    for pid in running { Glibc.kill(pid, SIGKILL) }
                }
                _exit(128 + number)
            }
        }
    }
}
