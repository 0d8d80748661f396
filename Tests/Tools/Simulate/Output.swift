import Glibc
import GyreSystem

/// Unbuffered output, so that no line is lost when a failed invariant ends the process.
enum Output {
    static func writeLine(_ line: String) { self.write(line, to: STDOUT_FILENO) }

    static func writeError(_ line: String) { self.write(line, to: STDERR_FILENO) }

    private static func write(_ line: String, to descriptor: Int32) {
        do { try FileBytes.write((line + "\n").utf8, to: descriptor, path: "the output") } catch { exit(EXIT_FAILURE) }
    }
}
