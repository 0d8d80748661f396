import Glibc
import GyreSystem
import NIOCore

/// Frees the space of a value file on btrfs, where a hole frees nothing as long as any part of its extent is in use.
extension ValueFiles {
    /// Rewrites the file with only the places in `living`, once they occupy at most half of its blocks. Each keeps its
    /// offset, so the index and concurrent readers are unaffected. Throws, and changes nothing, if a place is unreadable.
    func rewriteIfSparse(_ number: UInt64, living: [ValuePlace]) throws(FileError) {
        let name = self.name(number)
        let liveBytes = living.reduce(0) { $0 + $1.end - $1.offset }
        var status = stat()
        guard stat(name, &status) == 0 else { throw FileError("read", name) }
        guard liveBytes <= UInt64(status.st_blocks) * 512 / 2 else { return }
        guard let room = Files.room(name), room.free > 2 * liveBytes else {
            throw FileError("write", name, code: ENOSPC)
        }
        let copy = try AtomicFile(name, mode: 0o644)
        for place in living {
            guard let bytes = try? self.read(place) else { throw FileError("read", name, code: EIO) }
            guard lseek(copy.descriptor, off_t(place.offset), SEEK_SET) >= 0 else { throw FileError("write", name) }
            try copy.append(bytes.readableBytesView)
        }
        try copy.commit()
    }
}
