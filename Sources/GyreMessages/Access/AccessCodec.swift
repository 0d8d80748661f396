public import GyreBase
import GyreCausality
import NIOCore

// The encoding of users and permissions, on the wire and on disk. See docs/internals/storage-format.md for the layout.

extension StoredSecret {
    private enum Kind {
        // On the wire and on disk; never renumber.
        static let digest: UInt8 = 1
        static let password: UInt8 = 2
    }

    /// The maximum memory in bytes for verifying one password. A node may verify several at once.
    private static let memoryMax = 64 << 20

    /// Whether the hash and salt have the right lengths, and the cost of verification is within the limits.
    public var isSound: Bool {
        switch self {
        case .digest(let hash): return hash.readableBytes == Self.hashBytes
        case .password(let logCost, let blockSize, let parallelism, let salt, let hash):
            guard hash.readableBytes == Self.hashBytes, salt.readableBytes == Self.saltBytes else { return false }
            guard logCost >= 1, logCost <= 20, blockSize >= 1, parallelism >= 1, parallelism <= 4 else { return false }
            let memory = (128 * Int(blockSize)) << Int(logCost)
            return memory <= Self.memoryMax
        }
    }

    /// Appends the kind, then the fields in declaration order.
    public func encode(into buffer: inout ByteWriter) {
        switch self {
        case .digest(let hash):
            buffer.writeInteger(Kind.digest)
            buffer.writeCounted(hash)
        case .password(let logCost, let blockSize, let parallelism, let salt, let hash):
            buffer.writeInteger(Kind.password)
            buffer.writeInteger(logCost)
            buffer.writeInteger(blockSize)
            buffer.writeInteger(parallelism)
            buffer.writeCounted(salt)
            buffer.writeCounted(hash)
        }
    }

    /// Reads what `encode` wrote. Throws unless the secret `isSound`.
    public init(decoding buffer: inout ByteReader) throws(DecodeError) {
        func bytes(_ count: Int) throws(DecodeError) -> ByteBuffer {
            // Copy the bytes, because a slice would retain the whole message.
            ByteBuffer(bytes: try buffer.readCounted(bytesMax: count).readableBytesView)
        }
        switch try buffer.readFixed(as: UInt8.self) {
        case Kind.digest: self = .digest(try bytes(Self.hashBytes))
        case Kind.password:
            let logCost = try buffer.readFixed(as: UInt8.self)
            let blockSize = try buffer.readFixed(as: UInt8.self)
            let parallelism = try buffer.readFixed(as: UInt8.self)
            let salt = try bytes(Self.saltBytes)
            self = .password(
                logCost: logCost, blockSize: blockSize, parallelism: parallelism, salt: salt,
                hash: try bytes(Self.hashBytes))
        default: throw .invalid(field: "secret")
        }
        guard self.isSound else { throw .invalid(field: "secret") }
    }
}

extension Grant {
    private enum Kind {
        // On the wire and on disk; never renumber.
        static let all: UInt8 = 1
        static let bucket: UInt8 = 2
        static let prefix: UInt8 = 3
    }

    /// The minimum encoded size of a grant: one byte for the permissions and one for the kind.
    public static let encodedBytesMin = 2

    /// Appends permissions, the kind of the scope, then its name if it has one.
    public func encode(into buffer: inout ByteWriter) {
        buffer.writeInteger(self.permissions.rawValue)
        switch self.scope {
        case .all: buffer.writeInteger(Kind.all)
        case .bucket(let name):
            buffer.writeInteger(Kind.bucket)
            name.encode(into: &buffer)
        case .prefix(let name):
            buffer.writeInteger(Kind.prefix)
            name.encode(into: &buffer)
        }
    }

    /// Reads what `encode` wrote. Throws if the permissions are empty or unknown.
    public init(decoding buffer: inout ByteReader) throws(DecodeError) {
        let permissions = Permissions(rawValue: try buffer.readFixed())
        guard !permissions.isEmpty, Permissions.all.isSuperset(of: permissions) else {
            throw .invalid(field: "permissions")
        }
        switch try buffer.readFixed(as: UInt8.self) {
        case Kind.all: self.init(permissions, on: .all)
        case Kind.bucket: self.init(permissions, on: .bucket(try BucketName(decoding: &buffer)))
        case Kind.prefix: self.init(permissions, on: .prefix(try BucketName(decoding: &buffer)))
        default: throw .invalid(field: "scope")
        }
    }

    /// Appends the count, then the grants.
    public static func encode(_ grants: [Grant], into buffer: inout ByteWriter) {
        buffer.writeVarint(UInt64(grants.count))
        for grant in grants { grant.encode(into: &buffer) }
    }

    /// Reads what `encode(_:into:)` wrote. Throws if there are more than `UserRights.grantsMax` grants.
    public static func list(decoding buffer: inout ByteReader) throws(DecodeError) -> [Grant] {
        let count = try buffer.readVarint()
        guard count <= UInt64(UserRights.grantsMax) else {
            throw .tooMany(count: count, countMax: UInt64(UserRights.grantsMax))
        }
        guard Int(count) * Self.encodedBytesMin <= buffer.readableBytes else { throw .truncated }
        var grants: [Grant] = []
        grants.reserveCapacity(Int(count))
        for _ in 0..<count { grants.append(try Grant(decoding: &buffer)) }
        return grants
    }
}

extension UserRights {
    private enum State {
        // On the wire and on disk; never renumber.
        static let disabled: UInt8 = 0
        static let enabled: UInt8 = 1
        static let removed: UInt8 = 2
        /// A flag that is added to `disabled` or `enabled` if rules follow.
        static let hasRules: UInt8 = 4
    }

    /// Appends the state of the user, the secrets, the grants, and then the rules if there are any.
    func encode(into buffer: inout ByteWriter) {
        let state = self.isRemoved ? State.removed : self.isEnabled ? State.enabled : State.disabled
        buffer.writeInteger(self.rules.isEmpty ? state : state | State.hasRules)
        buffer.writeVarint(UInt64(self.secrets.count))
        for secret in self.secrets { secret.encode(into: &buffer) }
        Grant.encode(self.grants, into: &buffer)
        if !self.rules.isEmpty { self.rules.encode(into: &buffer) }
    }

    /// Reads what `encode` wrote. Throws on any other encoding.
    init(decoding buffer: inout ByteReader) throws(DecodeError) {
        let first = try buffer.readFixed(as: UInt8.self)
        let state = first & ~State.hasRules
        guard state <= State.removed else { throw .invalid(field: "user state") }
        let count = try buffer.readVarint()
        guard count <= UInt64(Self.secretsMax) else {
            throw .tooMany(count: count, countMax: UInt64(Self.secretsMax))
        }
        var secrets: [StoredSecret] = []
        for _ in 0..<count { secrets.append(try StoredSecret(decoding: &buffer)) }
        let grants = try Grant.list(decoding: &buffer)
        let rules = first == state ? UserRules() : try UserRules(decoding: &buffer)
        guard rules.isEmpty == (first == state) else { throw .invalid(field: "rules") }
        if state == State.removed {
            guard secrets.isEmpty, grants.isEmpty, rules.isEmpty else { throw .invalid(field: "rights") }
            self = .removed
            return
        }
        guard let rights = UserRights(isEnabled: state == State.enabled, secrets: secrets, grants: grants, rules: rules)
        else {
            throw .invalid(field: "rights")
        }
        self = rights
    }
}

extension UserVersion {
    /// Appends the revocations (`taken`), the counter, the dot, and then the rights.
    func encode(into buffer: inout ByteWriter) {
        self.taken.encode(into: &buffer)
        buffer.writeVarint(self.counter)
        buffer.writeInteger(self.dot.node.rawValue)
        buffer.writeVarint(self.dot.counter)
        self.rights.encode(into: &buffer)
    }

    /// Reads what `encode` wrote.
    init(decoding buffer: inout ByteReader) throws(DecodeError) {
        let taken = try VersionVector(decoding: &buffer)
        let counter = try buffer.readVarint()
        let node = NodeID(rawValue: try buffer.readFixed(as: UInt64.self))
        let number = try buffer.readVarint()
        guard node.rawValue != 0, number > 0 else { throw .invalid(field: "dot") }
        self.init(
            taken: taken, counter: counter, dot: Dot(node: node, counter: number),
            rights: try UserRights(decoding: &buffer))
    }
}

extension AccessRecord {
    /// Appends the user name and the user's versions. The record of the access mode is encoded with an empty name.
    public func encode(into buffer: inout ByteWriter) {
        switch self {
        case .mode(let record):
            buffer.writeVarint(0)
            buffer.writeVarint(record.counter)
            buffer.writeInteger(record.mode.rawValue)
            buffer.writeInteger(record.node.rawValue)
        case .user(let record):
            record.name.encode(into: &buffer)
            buffer.writeVarint(UInt64(record.versions.count))
            for version in record.versions { version.encode(into: &buffer) }
        }
    }

    /// Reads what `encode` wrote. Throws on any other encoding.
    public init(decoding buffer: inout ByteReader) throws(DecodeError) {
        let bytes = try buffer.readCounted(bytesMax: UserName.bytesMax)
        guard bytes.readableBytes > 0 else {
            let counter = try buffer.readVarint()
            guard let mode = AccessMode(rawValue: try buffer.readFixed()) else { throw .invalid(field: "access mode") }
            let node = NodeID(rawValue: try buffer.readFixed(as: UInt64.self))
            guard node.rawValue != 0 else { throw .invalid(field: "node") }
            self = .mode(AccessModeRecord(counter: counter, mode: mode, node: node))
            return
        }
        guard let name = try? UserName(bytes) else { throw .invalid(field: "user name") }
        let count = try buffer.readVarint()
        guard count <= UInt64(UserRecord.versionsMax) else {
            throw .tooMany(count: count, countMax: UInt64(UserRecord.versionsMax))
        }
        var versions: [UserVersion] = []
        for _ in 0..<count { versions.append(try UserVersion(decoding: &buffer)) }
        guard let record = UserRecord(name: name, versions: versions) else { throw .invalid(field: "user versions") }
        self = .user(record)
    }
}
