import GyreBase
import GyreClient
import GyreInquiries
import GyreMessages
import GyreReports
import NIOCore

/// The file `users` of a backup. Frozen bytes; docs/internals/storage-format.md has them.
enum UsersFile {
    /// "GYRU", then the version of the format.
    private static let magic: UInt32 = 0x4759_5255
    private static let version: UInt8 = 1

    /// Magic, version, then the records as nodes keep them.
    static func encoded(_ users: [UserRecord]) throws(DecodeError) -> ByteBuffer {
        var out = ByteWriter()
        out.writeInteger(Self.magic)
        out.writeInteger(Self.version)
        try AccessRecord.encode(users.sorted { $0.name < $1.name }.map { .user($0) }, into: &out)
        return out.finish()
    }

    /// Reads what `encoded` is.
    static func users(decoding reader: inout ByteReader) throws(DecodeError) -> [UserRecord] {
        guard try reader.readFixed(as: UInt32.self) == Self.magic else { throw .invalid(field: "magic") }
        guard try reader.readFixed(as: UInt8.self) == Self.version else { throw .invalid(field: "version") }
        return try AccessRecord.list(decoding: &reader).compactMap {
            if case .user(let user) = $0 { user } else { nil }
        }
    }
}

/// What a backup has of users: the mode, and the users themselves if whoever makes it may have them.
struct UserBackup {
    let mode: AccessMode
    private(set) var users: [UserRecord]?

    /// Asks every node, so that a revocation is in it that some have not heard of yet. Warns where the users are left out.
    init(of client: GyreClient, _ meter: any BackupMeter) async throws {
        func leaveOut(_ reason: String) {
            meter.warn("the backup does not include users: \(reason). Use --no-users to suppress this warning.")
        }
        let needsAdministrator =
            "backing up users requires an authenticated user with admin:*, or a connection over admin.sock"
        let report = try await client.accessUnlessDenied(.users)
        self.mode = report?.mode ?? .on
        guard let report else {
            leaveOut(needsAdministrator)
            return
        }
        do {
            var merged: [UserName: UserRecord] = [:]
            for answer in try await client.answers(to: UserTable()) {
                var reader = ByteReader(answer.encoded)
                for case .user(let user) in try AccessRecord.list(decoding: &reader) {
                    merged[user.name] = merged[user.name]?.merged(with: user) ?? user
                }
            }
            self.users = Array(merged.values)
        } catch let error as GyreError {
            if report.users.isEmpty {
                self.users = []
            } else {
                leaveOut(error.isDenied ? needsAdministrator : error.message)
            }
        }
    }
}

extension GyreClient {
    /// How long a question about users may take; the first user of a cluster waits for all nodes.
    static let accessTimeout = Duration.seconds(10)

    /// What a node answers about users.
    func accessReport(_ request: AccessRequest) async throws -> AccessReport {
        guard case .access(let report) = try await self.call(.admin(.access(request)), timeout: Self.accessTimeout)
        else { throw BackupError.unexpectedResponse }
        return report
    }

    /// The same; nil when auth is on and this user is no administrator.
    func accessUnlessDenied(_ request: AccessRequest) async throws -> AccessReport? {
        do { return try await self.accessReport(request) } catch let error as GyreError where error.isDenied {
            return nil
        }
    }

    /// What the members answer, at least one of them; else why the first did not.
    func answers<Asked: Question>(
        to question: Asked, timeout: Duration = .seconds(5)
    ) async throws(GyreError) -> [Asked.Answer] {
        try ClusterAnswers(await self.inquire(question, timeout: timeout)).answers.map(\.answer)
    }
}
