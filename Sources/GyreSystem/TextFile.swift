#if canImport(FoundationEssentials)
    import FoundationEssentials
#else
    import Foundation
#endif

#if canImport(Glibc)
    import Glibc
#elseif canImport(Musl)
    import Musl
#elseif canImport(Darwin)
    import Darwin
#endif

/// Reads small text files, such as settings and passwords.
public enum TextFile {
    /// Why a file cannot be used. The message names the file, and never repeats its contents.
    public enum Failure: Error, CustomStringConvertible {
        case unreadable(FileError)
        case tooLarge(path: String, bytesMax: Int)
        case notText(path: String)

        public var description: String {
            switch self {
            case .unreadable(let error): error.description
            case .tooLarge(let path, let bytesMax): "\(path) is larger than the limit of \(bytesMax) bytes"
            case .notText(let path): "\(path) is not UTF-8 text; save it as UTF-8"
            }
        }
    }

    /// Returns the text of a file, or of standard input for `-`, without a byte order mark. Line endings are unchanged.
    ///
    /// The text is UTF-8. A regular file may also be UTF-16 with a byte order mark, which PowerShell writes.
    public static func read(_ path: String, bytesMax: Int) throws(Failure) -> String {
        let descriptor = path == "-" ? dup(STDIN_FILENO) : open(path, O_RDONLY | O_CLOEXEC)
        guard descriptor >= 0 else { throw .unreadable(FileError("open", path)) }
        defer { close(descriptor) }
        var status = stat()
        guard fstat(descriptor, &status) == 0, let bytes = FileBytes.read(descriptor, bytesMax: bytesMax) else {
            throw .unreadable(FileError("read", path))
        }
        guard bytes.count <= bytesMax else { throw .tooLarge(path: path, bytesMax: bytesMax) }
        // The call that takes the encoding from a byte order mark needs the path of a regular file, and has no size
        // limit. It can fail only to decode, because the file has just been read.
        var encoding = String.Encoding.utf8
        let text =
            path != "-" && status.st_mode & S_IFMT == S_IFREG
            ? try? String(contentsOfFile: path, usedEncoding: &encoding) : String(bytes: bytes, encoding: .utf8)
        guard let text else { throw .notText(path: path) }
        return text
    }
}
