import Glibc

/// A blocking TCP socket on loopback that says exactly the bytes it is told, with a limit on every wait.
///
/// Sendable: it has no state but its descriptor, which lives as long as it does.
package final class TestSocket: Sendable {
    private let descriptor: Int32

    package enum Failure: Error {
        case cannotConnect(Int32)
        case cannotWrite(Int32)
        case silence
    }

    /// A socket that is connected already.
    fileprivate init(connected descriptor: Int32, waitSeconds: Int) {
        self.descriptor = descriptor
        limitWaits(descriptor, seconds: waitSeconds)
    }

    /// Connects to a port of 127.0.0.1; `receiveBytes` bounds what the system takes in for a client that does not read.
    package init(port: UInt16, waitSeconds: Int, receiveBytes: Int32? = nil) throws {
        // A process that the test starts must not keep the connection open.
        self.descriptor = socket(AF_INET, Int32(SOCK_STREAM.rawValue | SOCK_CLOEXEC.rawValue), 0)
        limitWaits(self.descriptor, seconds: waitSeconds)
        if var bytes = receiveBytes {
            setsockopt(self.descriptor, SOL_SOCKET, SO_RCVBUF, &bytes, socklen_t(MemoryLayout<Int32>.size))
        }
        let isConnected = withAddress(port: port) { connect(self.descriptor, $0, $1) == 0 }
        guard isConnected else { throw Failure.cannotConnect(errno) }
    }

    deinit { close(self.descriptor) }

    /// Sends all bytes; false when the other side has hung up in between.
    @discardableResult
    package func send(_ bytes: some Sequence<UInt8>) throws -> Bool {
        let all = Array(bytes)
        var sent = 0
        while sent < all.count {
            let count = all.withUnsafeBytes { buffer in
                Glibc.send(
                    self.descriptor, buffer.baseAddress?.advanced(by: sent), all.count - sent, Int32(MSG_NOSIGNAL))
            }
            if count < 0, errno == EPIPE || errno == ECONNRESET { return false }
            guard count > 0 else { throw Failure.cannotWrite(errno) }
            sent += count
        }
        return true
    }

    /// What has come, at most `bytesMax`; nothing when the other side has closed or reset the connection.
    package func receive(_ bytesMax: Int = 64 << 10) throws -> ArraySlice<UInt8> {
        var failure: Int32 = 0
        let chunk = [UInt8](unsafeUninitializedCapacity: bytesMax) { buffer, count in
            let received = recv(self.descriptor, buffer.baseAddress, bytesMax, 0)
            if received < 0 { failure = errno }
            count = max(0, received)
        }
        guard failure == 0 || failure == ECONNRESET else { throw Failure.silence }
        return chunk[...]
    }

    /// Says nothing more; reading goes on.
    package func finishSending() { shutdown(self.descriptor, Int32(SHUT_WR)) }
}

/// A port of 127.0.0.1, chosen by the system, that waits for connections.
package final class TestListener {
    private let descriptor: Int32
    private let waitSeconds: Int
    package let port: UInt16

    package init(waitSeconds: Int) throws {
        let descriptor = socket(AF_INET, Int32(SOCK_STREAM.rawValue), 0)
        self.descriptor = descriptor
        self.waitSeconds = waitSeconds
        limitWaits(descriptor, seconds: waitSeconds)
        var bound = sockaddr_in()
        var length = socklen_t(MemoryLayout<sockaddr_in>.size)
        let isOpen =
            withAddress(port: 0) { bind(descriptor, $0, $1) == 0 } && listen(descriptor, 8) == 0
            && withUnsafeMutablePointer(to: &bound) {
                $0.withMemoryRebound(to: sockaddr.self, capacity: 1) { getsockname(descriptor, $0, &length) == 0 }
            }
        guard isOpen else { throw TestSocket.Failure.cannotConnect(errno) }
        self.port = UInt16(bigEndian: bound.sin_port)
    }

    deinit { close(self.descriptor) }

    /// The next connection.
    package func accept() throws -> TestSocket {
        let connection = Glibc.accept(self.descriptor, nil, nil)
        guard connection >= 0 else { throw TestSocket.Failure.silence }
        return TestSocket(connected: connection, waitSeconds: self.waitSeconds)
    }
}

private func limitWaits(_ descriptor: Int32, seconds: Int) {
    var limit = timeval(tv_sec: seconds, tv_usec: 0)
    setsockopt(descriptor, SOL_SOCKET, SO_RCVTIMEO, &limit, socklen_t(MemoryLayout<timeval>.size))
    setsockopt(descriptor, SOL_SOCKET, SO_SNDTIMEO, &limit, socklen_t(MemoryLayout<timeval>.size))
}

private func withAddress<Value>(port: UInt16, _ body: (UnsafePointer<sockaddr>, socklen_t) -> Value) -> Value {
    var address = sockaddr_in()
    address.sin_family = sa_family_t(AF_INET)
    address.sin_port = port.bigEndian
    address.sin_addr = in_addr(s_addr: UInt32(0x7F00_0001).bigEndian)
    return withUnsafePointer(to: &address) {
        $0.withMemoryRebound(to: sockaddr.self, capacity: 1) { body($0, socklen_t(MemoryLayout<sockaddr_in>.size)) }
    }
}
