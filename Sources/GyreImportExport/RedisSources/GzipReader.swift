import CZlib
import NIOCore

/// Decompresses a gzip file incrementally. The file may have several members, as the output of `cat a.gz b.gz` does.
/// Not thread-safe.
final class GzipReader {
    /// The first bytes of every gzip member.
    static let magic: [UInt8] = [0x1F, 0x8B]

    private static let pieceBytes = 256 << 10
    /// zlib's largest window size (15), plus 16 to make it expect a gzip header and verify the gzip trailer.
    private static let windowBits: Int32 = 15 + 16

    private let name: String
    private let readCompressed: () throws -> ByteBuffer
    /// On the heap, because zlib keeps the address of its stream.
    private let stream: UnsafeMutablePointer<z_stream>
    private var input = ByteBuffer()
    /// Whether a gzip member has just ended. The end of the file is valid only at that point.
    private var isBetweenMembers = false

    /// `readCompressed` returns the next chunk of the file, or an empty buffer at the end.
    init(name: String, readCompressed: @escaping () throws -> ByteBuffer) throws {
        self.name = name
        self.readCompressed = readCompressed
        self.stream = .allocate(capacity: 1)
        self.stream.initialize(to: z_stream())
        let status = inflateInit2_(self.stream, Self.windowBits, ZLIB_VERSION, Int32(MemoryLayout<z_stream>.size))
        guard status == Z_OK else { throw InputError("cannot read \(name): zlib failed to start (error \(status))") }
    }

    deinit {
        inflateEnd(self.stream)
        self.stream.deallocate()
    }

    /// The next decompressed piece. It is empty only when the whole file has been read and verified.
    func next() throws -> ByteBuffer {
        var output = ByteBuffer()
        while output.readableBytes == 0 {
            if self.input.readableBytes == 0 { self.input = try self.readCompressed() }
            if self.isBetweenMembers {
                guard self.input.readableBytes > 0 else { break }
                inflateReset(self.stream)
                self.isBetweenMembers = false
            }
            switch self.decompress(into: &output) {
            case Z_OK: break
            case Z_STREAM_END: self.isBetweenMembers = true
            case Z_BUF_ERROR: throw InputError("cannot read \(self.name): the gzip data is truncated")
            case let status:
                let cause = self.stream.pointee.msg.map { String(cString: $0) } ?? "error \(status)"
                throw InputError("cannot read \(self.name): the gzip data is damaged (\(cause))")
            }
        }
        return output
    }

    /// Decompresses part of `input` into `output`, and returns zlib's status code.
    private func decompress(into output: inout ByteBuffer) -> Int32 {
        let stream = self.stream
        var status = Z_OK
        output.writeWithUnsafeMutableBytes(minimumWritableBytes: Self.pieceBytes) { room in
            self.input.readWithUnsafeReadableBytes { compressed in
                // zlib does not write to its input.
                stream.pointee.next_in = UnsafeMutablePointer(
                    mutating: compressed.baseAddress?.assumingMemoryBound(to: UInt8.self))
                stream.pointee.avail_in = UInt32(compressed.count)
                stream.pointee.next_out = room.baseAddress?.assumingMemoryBound(to: UInt8.self)
                stream.pointee.avail_out = UInt32(room.count)
                status = inflate(stream, Z_NO_FLUSH)
                return compressed.count - Int(stream.pointee.avail_in)
            }
            return room.count - Int(stream.pointee.avail_out)
        }
        return status
    }
}
