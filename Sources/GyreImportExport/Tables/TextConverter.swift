import Glibc
import NIOCore

/// A character encoding that iconv can convert to UTF-8.
package struct TextEncoding: Sendable {
    /// The default for imports.
    package static let utf8 = TextEncoding(known: "UTF-8")

    let name: String

    /// Returns nil if the system does not know the name.
    package init?(_ name: String) {
        self.init(known: name)
        // For iconv, an empty name means the encoding of the locale.
        guard !name.isEmpty, (try? TextConverter(self)) != nil else { return nil }
    }

    private init(known name: String) { self.name = name }

    /// The error for bytes that are not text in this encoding.
    var mismatch: TableError {
        TableError(
            "the text is not valid \(self.name); specify the file's encoding with --encoding, such as "
                + "windows-1252 or utf-16, and encode binary data in Base64")
    }
}

/// Converts chunked input to UTF-8 with iconv. It holds one chunk of input at a time.
final class TextConverter {
    private static let outputBytesMax = 64 << 10

    private let encoding: TextEncoding
    private let descriptor: iconv_t
    private var input = ByteBuffer()

    init(_ encoding: TextEncoding) throws {
        guard let descriptor = iconv_open("UTF-8", encoding.name), Int(bitPattern: descriptor) != -1 else {
            throw TableError("cannot convert from \(encoding.name): \(String(cString: strerror(errno)))")
        }
        self.encoding = encoding
        self.descriptor = descriptor
    }

    deinit { iconv_close(self.descriptor) }

    /// Returns more text, or no bytes at the end. `more` returns the next chunk, or an empty buffer at the end.
    ///
    /// The text before an invalid byte is returned first, so that the caller knows the line when the next call throws.
    func next(more: () throws -> ByteBuffer) throws -> [UInt8] {
        while true {
            let (text, error) = self.convertInput()
            guard text.isEmpty else { return text }
            // EINVAL means that the input ends inside a character, which the next chunk may complete.
            guard error == 0 || error == EINVAL else { throw self.encoding.mismatch }
            let chunk = try more()
            guard chunk.readableBytes > 0 else {
                guard error == 0 else {
                    throw TableError("the file ends inside a character; \(self.encoding.mismatch)")
                }
                // Some encodings delay a letter until they know whether an accent follows.
                return self.convert(nil, nil).text
            }
            self.input.discardReadBytes()
            self.input.writeImmutableBuffer(chunk)
        }
    }

    private func convertInput() -> (text: [UInt8], error: Int32) {
        guard self.input.readableBytes > 0 else { return ([], 0) }
        var bytesLeft = self.input.readableBytes
        let result = self.input.withUnsafeReadableBytes { bytes in
            // iconv does not write to its input.
            var start = UnsafeMutablePointer(mutating: bytes.assumingMemoryBound(to: CChar.self).baseAddress)
            return self.convert(&start, &bytesLeft)
        }
        self.input.moveReaderIndex(to: self.input.writerIndex - bytesLeft)
        return result
    }

    /// Calls iconv once, and returns its output and its `errno`, which is 0 if all input was converted.
    private func convert(
        _ start: UnsafeMutablePointer<UnsafeMutablePointer<CChar>?>?, _ bytesLeft: UnsafeMutablePointer<Int>?
    ) -> (text: [UInt8], error: Int32) {
        var error: Int32 = 0
        let text = [UInt8](unsafeUninitializedCapacity: Self.outputBytesMax) { buffer, count in
            var output = UnsafeMutableRawPointer(buffer.baseAddress)?.assumingMemoryBound(to: CChar.self)
            var roomBytes = buffer.count
            if iconv(self.descriptor, start, bytesLeft, &output, &roomBytes) < 0 { error = errno }
            count = buffer.count - roomBytes
        }
        return (text, error)
    }
}
