import Glibc
import GyreS3
import GyreSystem

/// An error that stops a backup or a restore, with a human-readable description.
package struct BackupError: Error, CustomStringConvertible {
    static let unexpectedResponse = BackupError("a node sent an unexpected response")

    package let description: String
    /// The path in the destination of a file that is missing, truncated, corrupt or listed as archived, if that is the cause.
    package private(set) var damagedFile: String?
    /// How an object store failed or refused a request, if that is the cause.
    private(set) var storeFault: S3Error.Kind?

    /// Such an error does not imply that a backup is damaged.
    package var isStoreFailure: Bool { self.storeFault != nil }
    /// Whether a file cannot be read because of its storage class. Other backups may still be readable.
    package var isArchived: Bool { self.storeFault == .archived }

    package init(_ description: String) { self.description = description }

    /// Explains what is wrong with a file of the destination.
    init(_ description: String, damagedFile: String) {
        self.description = description
        self.damagedFile = damagedFile
    }

    /// Explains that a file of the destination must be retrieved from an archive before it can be read.
    init(_ description: String, archivedFile: String) {
        self.init(description, damagedFile: archivedFile)
        self.storeFault = .archived
    }

    /// Wraps the failure of a file operation.
    init(_ error: FileError) { self.init(error.description) }

    /// Wraps the failure of a request to an object store.
    init(_ error: S3Error) {
        self.description = error.description
        self.storeFault = error.kind
    }

    /// Describes the system call on `path` that has just failed, using `errno`. `action` is a verb.
    init(_ action: String, _ path: String) {
        self.init("cannot \(action) \(path): \(String(cString: strerror(errno)))")
    }
}
