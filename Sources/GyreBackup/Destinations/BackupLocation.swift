import FoundationEssentials
import GyreAdmin
import GyreClient
package import GyreS3

/// A destination as the command line gives it: the path of a directory, or `s3://BUCKET/PREFIX`.
package struct BackupLocation: Sendable {
    private enum Kind {
        case directory(DirectoryStore)
        case s3(S3Location)
    }

    private let kind: Kind
    let s3Options: S3Options

    /// Parses `text` without accessing the destination.
    /// - Throws: `GyreError` for any other URL. The message omits the URL, which may contain a password.
    package init(_ text: String, s3Options: S3Options = S3Options()) throws {
        self.s3Options = s3Options
        let location: S3Location?
        do { location = try S3Location(text) } catch { throw GyreError(.badRequest, error.description) }
        if let location {
            self.kind = .s3(location)
            return
        }
        let scheme = text.prefix { $0.isASCII && ($0.isLetter || $0.isNumber || "+-.".contains($0)) }
        let rest = text.dropFirst(scheme.count)
        let isURL = !scheme.isEmpty && rest.hasPrefix("://")
        let isMistypedS3 = scheme.lowercased() == "s3" && rest.hasPrefix(":")
        guard !isURL, !isMistypedS3 else {
            throw GyreError(
                .badRequest, "unsupported URL for backups, starting with '\(scheme):'",
                try: "give the path of a directory, or s3://BUCKET/PREFIX")
        }
        guard !text.isEmpty else {
            throw GyreError(
                .badRequest, "the location of the backups is empty",
                try: "give the path of a directory, or s3://BUCKET/PREFIX")
        }
        // Ignoring the key would store the backup without the encryption that was asked for.
        guard s3Options.kmsKey == nil else {
            throw GyreError(.badRequest, "--s3-kms-key requires a destination of the form s3://BUCKET/PREFIX")
        }
        self.kind = .directory(DirectoryStore(text))
    }

    /// The name under which the nodes know the destination. Symbolic links are not resolved, so that the name stays the
    /// same even while a link's target is missing.
    package var canonicalName: String {
        switch self.kind {
        case .directory(let store): Self.absolute(store.path)
        case .s3(let location): location.description
        }
    }

    /// The URL of the S3 service, which tells apart two stores that have the same bucket. Nil for a directory, or if the
    /// setting that names it is invalid, which `open` reports.
    var endpoint: String? {
        guard self.isS3, case .success(let name) = Self.configuredEndpoint else { return nil }
        return BackupNotice.printable(name ?? S3Settings.amazonName, bytesMax: BackupNotice.endpointBytesMax)
    }

    /// Whether a variable or the profile names an endpoint, even an invalid one.
    var hasExplicitEndpoint: Bool { if case .success(nil) = Self.configuredEndpoint { false } else { true } }

    private static var configuredEndpoint: Result<String?, any Error> {
        Result { try S3Settings.endpointName(environment: ProcessInfo.processInfo.environment) }
    }

    static func absolute(_ path: String) -> String {
        let whole = path.hasPrefix("/") ? path : "\(FileManager.default.currentDirectoryPath)/\(path)"
        var parts: [Substring] = []
        for part in whole.split(separator: "/") where part != "." {
            if part == ".." { _ = parts.popLast() } else { parts.append(part) }
        }
        return "/" + parts.joined(separator: "/")
    }

    var isS3: Bool { if case .s3 = self.kind { true } else { false } }

    /// Like `open`, but also finds the data files of backups that were moved into a folder of their destination.
    package func openForReading() throws -> (destination: BackupDestination, backup: String?) {
        let (destination, backup) = try self.open()
        switch destination.store {
        case let store as DirectoryStore:
            return (BackupDestination(MovedBackups.resolve(store, parent: \.parent)), backup)
        case let store as S3Store: return (BackupDestination(MovedBackups.resolve(store, parent: \.parent)), backup)
        default: return (destination, backup)
        }
    }

    /// Opens the destination. If the location is the folder of one backup, returns the enclosing destination and that
    /// backup's name.
    func open() throws -> (destination: BackupDestination, backup: String?) {
        switch self.kind {
        case .directory(let store):
            let enclosing = store.enclosing
            return (BackupDestination(enclosing?.store ?? store), enclosing?.backup)
        case .s3(let location):
            let client: S3Client
            do throws(S3Error) {
                let settings = try S3Settings(environment: ProcessInfo.processInfo.environment, options: self.s3Options)
                client = try S3Client(bucket: location.bucket, settings: settings)
            } catch {
                throw BackupError(error)
            }
            let store = S3Store(client, bucket: location.bucket, prefix: location.prefix)
            let enclosing = try store.enclosing()
            return (BackupDestination(enclosing?.store ?? store), enclosing?.backup)
        }
    }
}
