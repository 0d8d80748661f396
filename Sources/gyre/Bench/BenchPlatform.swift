import Glibc
import GyreImportExport
import GyreMembership
import GyreReports

/// `base` to the power of `exponent`.
func platformPower(_ base: Double, _ exponent: Double) -> Double { pow(base, exponent) }

/// Reads the monotonic clock, in nanoseconds.
func monotonicNanoseconds() -> UInt64 {
    var time = timespec()
    clock_gettime(CLOCK_MONOTONIC, &time)
    return UInt64(time.tv_sec) * 1_000_000_000 + UInt64(time.tv_nsec)
}

/// Describes the machine, because a benchmark result is meaningless without its hardware.
func machineFacts() -> JSONText {
    let processor = procLine("/proc/cpuinfo", "model name") ?? "unknown"
    let memory = procLine("/proc/meminfo", "MemTotal") ?? "unknown"
    let kernel =
        (try? StandardStreams.read("/proc/sys/kernel/osrelease", bytesMax: 4_096))
        .map { String(decoding: $0, as: UTF8.self).split(separator: "\n").first.map(String.init) ?? "" } ?? "unknown"
    return .object([
        ("cores", .integer(Int64(sysconf(Int32(_SC_NPROCESSORS_ONLN))))), ("processor", .text(processor)),
        ("memory", .text(memory)), ("kernel", .text(kernel)),
    ])
}

private func procLine(_ path: String, _ name: String) -> String? {
    guard let bytes = try? StandardStreams.read(path, bytesMax: 4 << 20) else { return nil }
    for line in String(decoding: bytes, as: UTF8.self).split(separator: "\n") where line.hasPrefix(name) {
        guard let colon = line.firstIndex(of: ":") else { continue }
        return String(line[line.index(after: colon)...].drop { $0 == " " || $0 == "\t" })
    }
    return nil
}

extension ClientTarget {
    /// Parses the node addresses.
    func peerAddresses() throws -> [PeerAddress] {
        try self.nodes.map { text in
            guard let address = PeerAddress(parsing: text) else {
                throw CommandFailure(.usage, "invalid node address '\(text)': expected HOST:PORT")
            }
            return address
        }
    }
}

extension StandardStreams {
    /// Throws if `path` clearly cannot be written or created. The check does not modify the file system.
    static func mayWriteFile(_ path: String) throws(InputError) {
        let folder = open(path, O_RDONLY | O_DIRECTORY | O_CLOEXEC)
        if folder >= 0 {
            close(folder)
            throw InputError("cannot write \(path): it is a directory")
        }
        if access(path, W_OK) == 0 { return }
        let slash = path.lastIndex(of: "/")
        let directory = slash.map { $0 == path.startIndex ? "/" : String(path[..<$0]) } ?? "."
        if errno == ENOENT, access(directory, W_OK | X_OK) == 0 { return }
        throw InputError("cannot write \(path): \(String(cString: strerror(errno)))")
    }

    /// Writes `text` to the file at `path`, replacing any existing contents.
    static func writeFile(_ path: String, _ text: String) throws(InputError) {
        guard let file = fopen(path, "we") else {
            throw InputError("cannot write \(path): \(String(cString: strerror(errno)))")
        }
        let written = fputs(text, file)
        guard fclose(file) == 0, written >= 0 else {
            throw InputError("cannot write \(path) completely; check the free disk space")
        }
    }
}
