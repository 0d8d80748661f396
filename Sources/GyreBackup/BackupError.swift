import Glibc
import GyreSystem

/// Why a backup or a restore cannot go on, in words for a person.
package struct BackupError: Error, CustomStringConvertible {
    package let description: String

    /// Wraps the explanation.
    package init(_ description: String) { self.description = description }

    /// Wraps the failure of a file operation.
    init(_ error: FileError) { self.init(error.description) }

    /// A system call on `path` that failed just now. `action` is a verb.
    init(_ action: String, _ path: String) {
        self.init("cannot \(action) \(path): \(String(cString: strerror(errno)))")
    }
}
