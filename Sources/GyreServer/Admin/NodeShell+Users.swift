import GyreAdmin
import GyreBase
import GyreMessages
import GyreNode

/// Inquiries about users, which backups and restores send.
extension NodeShell {
    private var userRecords: [UserRecord] {
        self.access.records.compactMap { if case .user(let record) = $0 { record } else { nil } }
    }

    /// Returns the reason for a refusal if `request` asks for the hashes of secrets and the client may not have them.
    /// Otherwise it returns nil.
    ///
    /// This also applies while authentication is off. Other unauthenticated access ends when authentication is turned
    /// on, but a leaked hash can be attacked indefinitely.
    func refusalOfHashes(_ request: ClientRequest, _ access: ConnectionAccess, _ origin: AccessOrigin) -> String? {
        let request = request.unrelayed
        guard case .admin(.inquire(let inquiry)) = request, inquiry.topic == .userTable, !self.userRecords.isEmpty,
            let reason = access.objection(to: request)
        else { return nil }
        self.noteDenied(reason, request.auditName, nil, access, origin, isRefused: true)
        return reason
    }

    func tellUserTable(_: UserTable, _ then: (Result<UserTable.Answer, Failure>) -> Void) {
        var writer = ByteWriter()
        do { try AccessRecord.encode(self.access.records, into: &writer) } catch {
            return then(.failure(.tooLarge(limit: UInt64(AccessRecord.countMax))))
        }
        then(.success(UserTable.Answer(encoded: writer.finish())))
    }

    func tellKnownUsers(_: KnownUsers, _ then: (Result<KnownUsers.Answer, Failure>) -> Void) {
        let users = self.userRecords
        let answer = KnownUsers.Answer(
            present: users.filter { !$0.rights.isRemoved }.map(\.name.description),
            removed: users.filter(\.rights.isRemoved).map(\.name.description), hasMode: self.access.modeRecord != nil,
            hasForgottenUsers: self.access.contents.hasForgottenNames)
        then(.success(answer))
    }
}
