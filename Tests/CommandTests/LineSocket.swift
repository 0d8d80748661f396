import Foundation

/// A blocking connection to a port of 127.0.0.1 that sends text and reads lines, with a limit of 20 seconds on every wait.
final class LineSocket {
    private let descriptor = socket(AF_INET, Int32(SOCK_STREAM.rawValue | SOCK_CLOEXEC.rawValue), 0)

    /// Nil when nobody listens.
    init?(port: UInt16) {
        var address = sockaddr_in()
        (address.sin_family, address.sin_port) = (sa_family_t(AF_INET), port.bigEndian)
        address.sin_addr.s_addr = INADDR_LOOPBACK.bigEndian
        var limit = timeval(tv_sec: 20, tv_usec: 0)
        setsockopt(self.descriptor, SOL_SOCKET, SO_RCVTIMEO, &limit, socklen_t(MemoryLayout<timeval>.size))
        let result = withUnsafeBytes(of: address) {
            connect(self.descriptor, $0.assumingMemoryBound(to: sockaddr.self).baseAddress, socklen_t($0.count))
        }
        guard result == 0 else { return nil }
    }

    deinit { close(self.descriptor) }

    /// Sends a line and reads one; nil when the connection has ended.
    func ask(_ line: String) -> String? {
        guard send(self.descriptor, line + "\r\n", line.utf8.count + 2, Int32(MSG_NOSIGNAL)) > 0 else { return nil }
        var (bytes, byte): ([UInt8], UInt8) = ([], 0)
        while recv(self.descriptor, &byte, 1, 0) == 1 {
            if byte == UInt8(ascii: "\n") { return String(decoding: bytes.dropLast(), as: UTF8.self) }
            bytes.append(byte)
        }
        return nil
    }
}

extension ServedNode {
    /// The port of `listen`, `http` or `resp`.
    func port(_ name: String) -> UInt16 {
        let word = self.readyLine.split(separator: " ").first { $0.hasPrefix(name + "=") }
        return word?.split(separator: ":").last.flatMap { UInt16($0) } ?? 0
    }
}
