import Glibc

/// Reads files that are small enough to be held whole. Blocks for the disk, and for whoever writes to a pipe.
package enum FileBytes {
    /// What `descriptor` has left, `bytesMax + 1` bytes at most, so that a longer file can be told from one that just fits. Nil when it
    /// cannot be read; `errno` says why.
    package static func read(_ descriptor: Int32, bytesMax: Int) -> [UInt8]? {
        var bytes: [UInt8] = []
        var chunk = [UInt8](repeating: 0, count: 64 << 10)
        while bytes.count <= bytesMax {
            let wanted = min(chunk.count, bytesMax + 1 - bytes.count)
            let count = chunk.withUnsafeMutableBytes { Glibc.read(descriptor, $0.baseAddress, wanted) }
            if count < 0 {
                if errno == EINTR { continue }
                return nil
            }
            if count == 0 { break }
            bytes.append(contentsOf: chunk[..<count])
        }
        return bytes
    }
}
