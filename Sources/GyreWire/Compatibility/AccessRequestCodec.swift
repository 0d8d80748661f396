import GyreBase
import GyreMessages

/// On the wire, by type:
///
/// - 1 enable
/// - 2 disable
/// - 3 add secret: stored secret
/// - 4 replace secrets: stored secret
/// - 5 remove old secret
/// - 6 remove secrets
/// - 7 grant: grant
/// - 8 revoke: grant
/// - 9 remove
/// - 10 set rules: new rules, old rules
/// - 11 remove secret: stored secret
extension UserChange {
    private enum Kind {
        // On the wire; never renumber.
        static let enable: UInt8 = 1
        static let disable: UInt8 = 2
        static let addSecret: UInt8 = 3
        static let replaceSecrets: UInt8 = 4
        static let removeOldSecret: UInt8 = 5
        static let removeSecrets: UInt8 = 6
        static let grant: UInt8 = 7
        static let revoke: UInt8 = 8
        static let remove: UInt8 = 9
        static let setRules: UInt8 = 10
        static let removeSecret: UInt8 = 11
    }

    /// Appends the kind, followed by its fields.
    private func encode(into buffer: inout ByteWriter) {
        switch self {
        case .enable: buffer.writeInteger(Kind.enable)
        case .disable: buffer.writeInteger(Kind.disable)
        case .addSecret(let secret):
            buffer.writeInteger(Kind.addSecret)
            secret.encode(into: &buffer)
        case .replaceSecrets(let secret):
            buffer.writeInteger(Kind.replaceSecrets)
            secret.encode(into: &buffer)
        case .removeOldSecret: buffer.writeInteger(Kind.removeOldSecret)
        case .removeSecrets: buffer.writeInteger(Kind.removeSecrets)
        case .grant(let grant):
            buffer.writeInteger(Kind.grant)
            grant.encode(into: &buffer)
        case .revoke(let grant):
            buffer.writeInteger(Kind.revoke)
            grant.encode(into: &buffer)
        case .remove: buffer.writeInteger(Kind.remove)
        case .setRules(let rules, let was):
            buffer.writeInteger(Kind.setRules)
            rules.encode(into: &buffer)
            was.encode(into: &buffer)
        case .removeSecret(let secret):
            buffer.writeInteger(Kind.removeSecret)
            secret.encode(into: &buffer)
        }
    }

    /// Reads what `encode` wrote.
    private init(decoding buffer: inout ByteReader) throws(DecodeError) {
        switch try buffer.readFixed(as: UInt8.self) {
        case Kind.enable: self = .enable
        case Kind.disable: self = .disable
        case Kind.addSecret: self = .addSecret(try StoredSecret(decoding: &buffer))
        case Kind.replaceSecrets: self = .replaceSecrets(try StoredSecret(decoding: &buffer))
        case Kind.removeOldSecret: self = .removeOldSecret
        case Kind.removeSecrets: self = .removeSecrets
        case Kind.grant: self = .grant(try Grant(decoding: &buffer))
        case Kind.revoke: self = .revoke(try Grant(decoding: &buffer))
        case Kind.remove: self = .remove
        case Kind.setRules: self = .setRules(try UserRules(decoding: &buffer), was: try UserRules(decoding: &buffer))
        case Kind.removeSecret: self = .removeSecret(try StoredSecret(decoding: &buffer))
        default: throw .invalid(field: "user change")
        }
    }

    /// Appends the count, then the changes in order.
    static func encode(_ changes: [UserChange], into buffer: inout ByteWriter) throws(DecodeError) {
        try buffer.writeCount(changes.count, countMax: Self.countMax)
        for change in changes { change.encode(into: &buffer) }
    }

    /// Reads what `encode(_:into:)` wrote.
    static func list(decoding buffer: inout ByteReader) throws(DecodeError) -> [UserChange] {
        let count = try buffer.readCount(countMax: Self.countMax, elementBytesMin: 1)
        var changes: [UserChange] = []
        changes.reserveCapacity(count)
        for _ in 0..<count { changes.append(try UserChange(decoding: &buffer)) }
        return changes
    }
}

extension AccessMode {
    fileprivate init(decoding buffer: inout ByteReader) throws(DecodeError) {
        guard let mode = AccessMode(rawValue: try buffer.readFixed()) else { throw .invalid(field: "access mode") }
        self = mode
    }
}

/// On the wire, by type:
///
/// - 1 mode
/// - 2 set mode: u8 mode
/// - 3 users
/// - 4 user: user name
/// - 5 change: user name, flag must be new, list (≤ 256) of user changes
extension AccessRequest {
    private enum Kind {
        // On the wire; never renumber.
        static let mode: UInt8 = 1
        static let setMode: UInt8 = 2
        static let users: UInt8 = 3
        static let user: UInt8 = 4
        static let change: UInt8 = 5
    }

    /// Appends the kind, then the fields in declaration order, except that the changes come last.
    func encode(into buffer: inout ByteWriter) throws(DecodeError) {
        switch self {
        case .mode: buffer.writeInteger(Kind.mode)
        case .setMode(let mode):
            buffer.writeInteger(Kind.setMode)
            buffer.writeInteger(mode.rawValue)
        case .users: buffer.writeInteger(Kind.users)
        case .user(let name):
            buffer.writeInteger(Kind.user)
            name.encode(into: &buffer)
        case .change(let name, let changes, let mustBeNew):
            buffer.writeInteger(Kind.change)
            name.encode(into: &buffer)
            buffer.writeFlag(mustBeNew)
            try UserChange.encode(changes, into: &buffer)
        }
    }

    /// Reads what `encode` wrote.
    init(decoding buffer: inout ByteReader) throws(DecodeError) {
        switch try buffer.readFixed(as: UInt8.self) {
        case Kind.mode: self = .mode
        case Kind.setMode: self = .setMode(try AccessMode(decoding: &buffer))
        case Kind.users: self = .users
        case Kind.user: self = .user(try UserName(decoding: &buffer))
        case Kind.change:
            let name = try UserName(decoding: &buffer)
            let mustBeNew = try buffer.readFlag()
            self = .change(name, try UserChange.list(decoding: &buffer), mustBeNew: mustBeNew)
        default: throw .invalid(field: "access request")
        }
    }
}

/// Each user in an access response consists of the user name, u8 flags (1 enabled, 2 has rules), the u8 number of
/// secrets, the grants, and the rules if the user has any.
extension AccessReport {
    /// Appends the mode, followed by the users.
    func encode(into buffer: inout ByteWriter) throws(DecodeError) {
        buffer.writeInteger(self.mode.rawValue)
        try buffer.writeCount(self.users.count, countMax: UserRecord.countMax)
        for user in self.users {
            user.name.encode(into: &buffer)
            buffer.writeInteger(UInt8(user.isEnabled ? 1 : 0) | (user.rules.isEmpty ? 0 : 2))
            buffer.writeInteger(user.secretCount)
            Grant.encode(user.grants, into: &buffer)
            if !user.rules.isEmpty { user.rules.encode(into: &buffer) }
        }
    }

    /// Reads what `encode` wrote.
    init(decoding buffer: inout ByteReader) throws(DecodeError) {
        let mode = try AccessMode(decoding: &buffer)
        let count = try buffer.readCount(countMax: UserRecord.countMax, elementBytesMin: 5)
        var users: [UserReport] = []
        users.reserveCapacity(count)
        for _ in 0..<count {
            let name = try UserName(decoding: &buffer)
            let flags = try buffer.readFixed(as: UInt8.self)
            guard flags < 4 else { throw .invalid(field: "flag") }
            let secretCount = try buffer.readFixed(as: UInt8.self)
            let grants = try Grant.list(decoding: &buffer)
            let rules = flags < 2 ? UserRules() : try UserRules(decoding: &buffer)
            guard rules.isEmpty == (flags < 2) else { throw .invalid(field: "rules") }
            users.append(
                UserReport(
                    name: name, isEnabled: flags & 1 == 1, secretCount: secretCount, grants: grants, rules: rules))
        }
        self.init(mode: mode, users: users)
    }
}
