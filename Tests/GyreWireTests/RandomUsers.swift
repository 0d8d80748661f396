import GyreBase
import GyreCausality
import GyreMessages
import NIOCore

/// What is said about users and permissions.
extension RandomFrames {
    mutating func access() -> AccessMessage {
        self.coin() ? .digest(self.word64()) : .records(self.accessRecords(), wantsRest: self.coin())
    }

    /// Records with different names, sorted.
    private mutating func accessRecords() -> [AccessRecord] {
        var records: [AccessName: AccessRecord] = [:]
        for _ in 0..<(self.word64() % 5) {
            var user = UserRecord.new(self.userName(), self.rights(), as: self.dot())
            for _ in 0..<(self.word64() % 3) {
                guard let other = user.changed(to: self.rights(), as: self.dot(), takesAway: true),
                    let next = user.changed(to: self.rights(), as: self.dot(), takesAway: self.coin())
                else { continue }
                user = other.merged(with: next)
            }
            records[.user(user.name)] = .user(user)
        }
        if self.coin() {
            records[.mode] = .mode(
                AccessModeRecord(counter: self.number(), mode: self.pick(AccessMode.allCases), node: self.node()))
        }
        return records.values.sorted { $0.name < $1.name }
    }

    mutating func accessRequest() -> AccessRequest {
        switch self.word64() % 5 {
        case 0: .mode
        case 1: .setMode(self.pick(AccessMode.allCases))
        case 2: .users
        case 3: .user(self.userName())
        default:
            .change(self.userName(), (0..<(self.word64() % 5)).map { _ in self.userChange() }, mustBeNew: self.coin())
        }
    }

    mutating func accessReport() -> AccessReport {
        AccessReport(
            mode: self.pick(AccessMode.allCases),
            users: (0..<(self.word64() % 4)).map { _ in UserReport(self.userName(), self.rights()) })
    }

    mutating func userName() -> UserName {
        let length = 1 + Int(self.word64() % 16)
        let text = (0..<length).map { _ in self.pick(["a", "b", "ß", "9", "@", "."]) }.joined()
        guard let name = try? UserName(text) else { preconditionFailure("\(text) is within the limits") }
        return name
    }

    private mutating func userChange() -> UserChange {
        self.pick([
            .enable, .disable, .addSecret(self.secret()), .replaceSecrets(self.secret()), .removeOldSecret,
            .removeSecrets, .removeSecret(self.secret()),
            .grant(self.grant()), .revoke(self.grant()), .remove, .setRules(self.rules(), was: self.rules()),
        ])
    }

    private mutating func rights() -> UserRights {
        var rights = UserRights(isEnabled: self.coin())
        for _ in 0..<(self.word64() % 3) { _ = try? rights.apply(.addSecret(self.secret())) }
        for _ in 0..<(self.word64() % 4) { _ = try? rights.apply(.grant(self.grant())) }
        if self.coin() { _ = try? rights.apply(.setRules(self.rules(), was: UserRules())) }
        return rights
    }

    private mutating func rules() -> UserRules {
        let pattern = self.bucket().bytes
        return UserRules(
            keys: self.pick([nil, [], [.init(pattern), .init(pattern, .read)]]),
            channels: self.pick([nil, [], [pattern]]), commands: self.pick([[], ["-@all", "+get"]]))
    }

    private mutating func secret() -> StoredSecret {
        let hash = ByteBuffer(repeating: UInt8(truncatingIfNeeded: self.word64()), count: StoredSecret.hashBytes)
        guard self.coin() else { return .digest(hash) }
        return .password(
            logCost: 14, blockSize: 8, parallelism: 1, salt: ByteBuffer(repeating: 1, count: StoredSecret.saltBytes),
            hash: hash)
    }

    private mutating func grant() -> Grant {
        let permissions = Permissions(rawValue: UInt8(1 + self.word64() % 15))
        return Grant(permissions, on: self.pick([.all, .bucket(self.bucket()), .prefix(self.bucket())]))
    }

    private mutating func dot() -> Dot { Dot(node: self.node(), counter: max(1, self.number())) }
}
