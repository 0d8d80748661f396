import Glibc
package import GyreRedis
import NIOCore
import TestSocket

/// A blocking Redis client for RESP2 and RESP3 that can also send arbitrary bytes. Used by one thread.
///
/// It parses replies itself, so that a bug in the product's parser cannot hide one in a node.
package final class RedisSocket {
    private let socket: TestSocket
    private var buffer: [UInt8] = []
    private var place = 0

    package enum Failure: Error, Equatable {
        case closed
        /// The server sent something that is not RESP.
        case malformed(String)
    }

    /// Connects to a port of 127.0.0.1; `receiveBytes` bounds what the system takes in for a client that does not read.
    package init(port: UInt16, waitSeconds: Int = 60, receiveBytes: Int32? = nil) throws {
        self.socket = try TestSocket(port: port, waitSeconds: waitSeconds, receiveBytes: receiveBytes)
    }

    /// Sends all bytes.
    package func send(_ bytes: some Sequence<UInt8>) throws {
        guard try self.socket.send(bytes) else { throw Failure.closed }
    }

    /// A command as clients write it.
    package static func command(_ arguments: [[UInt8]]) -> [UInt8] {
        var bytes = Array("*\(arguments.count)\r\n".utf8)
        for argument in arguments {
            bytes += Array("$\(argument.count)\r\n".utf8)
            bytes += argument
            bytes += [13, 10]
        }
        return bytes
    }

    /// Sends one command.
    package func send(_ arguments: String...) throws { try self.send(Self.command(arguments.map { Array($0.utf8) })) }

    /// Sends one command and waits for the answer.
    package func ask(_ arguments: String...) throws -> Reply {
        try self.send(Self.command(arguments.map { Array($0.utf8) }))
        return try self.receive()
    }

    /// Says nothing more; reading goes on.
    package func finishSending() { self.socket.finishSending() }

    /// The next answer's first line, as it was sent.
    package func receiveLine() throws -> String { try self.line() }

    /// The next answer, of either version.
    package func receive() throws -> Reply {
        let kind = try self.byte()
        switch kind {
        case UInt8(ascii: "+"):
            switch try self.line() {
            case "OK": return .simple("OK")
            case "PONG": return .simple("PONG")
            case "RESET": return .simple("RESET")
            case "QUEUED": return .simple("QUEUED")
            case "string": return .simple("string")
            case "none": return .simple("none")
            // `Reply.simple` only holds literals.
            case let text: return .raw(ByteBuffer(string: "+\(text)\r\n"))
            }
        case UInt8(ascii: "-"): return .error(try self.line())
        case UInt8(ascii: ":"): return .integer(try self.number())
        case UInt8(ascii: "_"):
            _ = try self.line()
            return .null
        case UInt8(ascii: "$"):
            let count = try self.number()
            guard count >= 0 else { return .null }
            let bytes = try self.bytes(Int(count))
            guard try self.bytes(2).elementsEqual([13, 10]) else {
                throw Failure.malformed("a string longer than \(count) bytes")
            }
            return .bulk(ByteBuffer(bytes: bytes))
        case UInt8(ascii: "*"):
            let count = try self.number()
            return count < 0 ? .nullArray : .array(try (0..<count).map { _ in try self.receive() })
        case UInt8(ascii: "%"):
            return .map(try (0..<(try self.number())).map { _ in (try self.receive(), try self.receive()) })
        default: throw Failure.malformed("a reply that begins with the byte \(kind)")
        }
    }

    /// Whether the other side has closed or reset the connection, once all it sent is read.
    package func isClosed() throws -> Bool {
        do {
            while true { _ = try self.byte() }
        } catch Failure.closed { return true }
    }

    private func byte() throws -> UInt8 {
        try self.fill(1)
        self.place += 1
        return self.buffer[self.place - 1]
    }

    private func line() throws -> String {
        while true {
            if let length = self.buffer[self.place...].withUnsafeBytes(Self.lineLength) {
                let line = try self.bytes(length)
                guard line.dropLast().last == 13 else { throw Failure.malformed("a line that ends without CR") }
                return String(decoding: line.dropLast(2), as: UTF8.self)
            }
            try self.fill(self.buffer.count - self.place + 1)
        }
    }

    /// The number of bytes up to and including the first LF. A loop over a collection would be slow in a debug build.
    private static func lineLength(_ bytes: UnsafeRawBufferPointer) -> Int? {
        guard let start = bytes.baseAddress, let end = memchr(start, 10, bytes.count) else { return nil }
        return UnsafeRawPointer(end) - start + 1
    }

    private func number() throws -> Int64 {
        let line = try self.line()
        guard let number = Int64(line) else { throw Failure.malformed("'\(line)' instead of a number") }
        return number
    }

    private func bytes(_ count: Int) throws -> ArraySlice<UInt8> {
        try self.fill(count)
        self.place += count
        return self.buffer[self.place - count..<self.place]
    }

    /// Takes what has come, at most `count` bytes, and forgets it.
    package func drop(_ count: Int) throws -> Int {
        let chunk = try self.socket.receive(count)
        if chunk.isEmpty { throw Failure.closed }
        return chunk.count
    }

    /// Waits until `count` bytes are there.
    private func fill(_ count: Int) throws {
        while self.buffer.count - self.place < count {
            if self.place > 0 {
                self.buffer.removeFirst(self.place)
                self.place = 0
            }
            let chunk = try self.socket.receive()
            if chunk.isEmpty { throw Failure.closed }
            self.buffer += chunk
        }
    }
}
