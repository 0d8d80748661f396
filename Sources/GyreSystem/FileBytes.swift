#if canImport(Glibc)
    import Glibc
#elseif canImport(Musl)
    import Musl
#elseif canImport(Darwin)
    import Darwin
#endif

/// Reads and writes through a file descriptor. The calls block.
public enum FileBytes {
    /// Reads to the end of the file, but at most `bytesMax + 1` bytes, so that the caller can detect a file that is too
    /// long. Returns nil on an error, with `errno` set.
    public static func read(_ descriptor: Int32, bytesMax: Int) -> [UInt8]? {
        var bytes: [UInt8] = []
        var chunk = [UInt8](repeating: 0, count: 64 << 10)
        while bytes.count <= bytesMax {
            let wanted = min(chunk.count, bytesMax + 1 - bytes.count)
            let count = chunk.withUnsafeMutableBytes { systemRead(descriptor, $0.baseAddress, wanted) }
            if count < 0 {
                if errno == EINTR { continue }
                return nil
            }
            if count == 0 { break }
            bytes.append(contentsOf: chunk[..<count])
        }
        return bytes
    }

    /// Writes all of `bytes` at the descriptor's position. `path` is for the error message.
    public static func write(_ bytes: some Collection<UInt8>, to descriptor: Int32, path: String) throws(FileError) {
        func write(_ buffer: UnsafeBufferPointer<UInt8>) -> FileError? {
            var rest = UnsafeRawBufferPointer(buffer)
            while !rest.isEmpty {
                let count = systemWrite(descriptor, rest.baseAddress, rest.count)
                guard count >= 0 || errno == EINTR else { return FileError("write", path) }
                rest = UnsafeRawBufferPointer(rebasing: rest.dropFirst(max(0, count)))
            }
            return nil
        }
        let failure = bytes.withContiguousStorageIfAvailable(write) ?? Array(bytes).withUnsafeBufferPointer(write)
        if let failure { throw failure }
    }
}

// Wrappers for the system calls that methods of `FileBytes` shadow. The calls cannot be qualified, because the name of
// their module depends on the platform.

private func systemRead(_ descriptor: Int32, _ bytes: UnsafeMutableRawPointer?, _ count: Int) -> Int {
    read(descriptor, bytes, count)
}

private func systemWrite(_ descriptor: Int32, _ bytes: UnsafeRawPointer?, _ count: Int) -> Int {
    write(descriptor, bytes, count)
}
