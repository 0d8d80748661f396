import GyreAdmin
import GyreBase
import GyreMessages
import GyreNode

/// Shows the users to backups and restores.
struct UserExport {
    private let shell: NodeShell

    init(_ shell: NodeShell) { self.shell = shell }

    private var userRecords: [UserRecord] {
        self.shell.access.records.compactMap { if case .user(let record) = $0 { record } else { nil } }
    }

    /// Whether there is any hash of a secret to protect.
    var hasUsers: Bool { !self.userRecords.isEmpty }

    var table: Result<UserTable.Answer, Failure> {
        var writer = ByteWriter()
        do { try AccessRecord.encode(self.shell.access.records, into: &writer) } catch {
            return .failure(.tooLarge(.users, AccessRecord.countMax))
        }
        return .success(UserTable.Answer(encoded: writer.finish()))
    }

    var names: KnownUsers.Answer {
        let users = self.userRecords
        return KnownUsers.Answer(
            present: users.filter { !$0.rights.isRemoved }.map(\.name.description),
            removed: users.filter(\.rights.isRemoved).map(\.name.description),
            hasMode: self.shell.access.modeRecord != nil,
            hasForgottenUsers: self.shell.access.contents.hasForgottenNames)
    }
}
