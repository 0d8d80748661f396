import GyreAdmin
import GyreBase
import GyreClient
import GyreMessages
import GyreReports
import NIOCore

/// The `users` file of a backup. Its format must not change, and is specified in docs/internals/storage-format.md.
enum UsersFile {
    /// "GYRU", then the version of the format.
    private static let magic: UInt32 = 0x4759_5255
    private static let version: UInt8 = 1

    /// Encodes the magic number, the version, and the user records in the format that nodes store.
    static func encoded(_ users: [UserRecord]) throws(DecodeError) -> ByteBuffer {
        var out = ByteWriter()
        out.writeInteger(Self.magic)
        out.writeInteger(Self.version)
        try AccessRecord.encode(users.sorted { $0.name < $1.name }.map { .user($0) }, into: &out)
        return out.finish()
    }

    /// Decodes the format that `encoded` produces.
    static func users(decoding reader: inout ByteReader) throws(DecodeError) -> [UserRecord] {
        guard try reader.readFixed(as: UInt32.self) == Self.magic else { throw .invalid(field: "magic") }
        guard try reader.readFixed(as: UInt8.self) == Self.version else { throw .invalid(field: "version") }
        return try AccessRecord.list(decoding: &reader).compactMap {
            if case .user(let user) = $0 { user } else { nil }
        }
    }
}

/// The authentication data of a backup: the mode, and the users if the caller is allowed to read them.
struct UserBackup {
    let mode: AccessMode
    private(set) var users: [UserRecord]?

    /// Queries every node, so that the backup includes revocations that have not reached all nodes yet. Warns if the
    /// users are left out.
    init(of client: GyreClient, _ meter: any BackupMeter) async throws {
        func leaveOut(_ reason: String) {
            meter.warn("the backup does not include users: \(reason). To back up only the data, use --no-users.")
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
    /// The timeout of a request about users. Creating the first user of a cluster waits for all nodes.
    static let accessTimeout = Duration.seconds(10)

    /// Sends a request about users or the authentication mode, and returns the node's report.
    func accessReport(_ request: AccessRequest) async throws -> AccessReport {
        return try await self.ask(request, timeout: Self.accessTimeout)
    }

    /// Like `accessReport`, but returns nil if authentication is on and this user is not an administrator.
    func accessUnlessDenied(_ request: AccessRequest) async throws -> AccessReport? {
        do { return try await self.accessReport(request) } catch let error as GyreError where error.isDenied {
            return nil
        }
    }

    /// Returns the answers of the members that respond. If none responds, throws the first member's error.
    func answers<Asked: Question>(
        to question: Asked, timeout: Duration = .seconds(5)
    ) async throws(GyreError) -> [Asked.Answer] {
        try ClusterAnswers(await self.inquire(question, timeout: timeout)).answers.map(\.answer)
    }
}
