public import GyreMessages
public import NIOCore

/// The modifiers of one `ACL SETUSER` that add and remove passwords, in their order.
///
/// Stored passwords are salted and slow to hash. The caller therefore hashes `added` and verifies `removed` on another
/// thread, and passes the results to `changes`.
public struct PasswordRules: Sendable {
    private enum Edit {
        case add(ByteBuffer)
        case addHash(StoredSecret)
        case remove(ByteBuffer)
        case removeHash(StoredSecret)
    }

    /// A secret that the user has after some of the edits.
    private struct Credential {
        let secret: StoredSecret
        var isNew = true
        /// The password, if this command has added it.
        var password: ByteBuffer?
        /// Whether this command adds the secret, even if the user already has it.
        var isNamed = true
    }

    private let before: [StoredSecret]
    /// Secrets that another node has just removed. Removing one of them again is not an error.
    private let removedElsewhere: [StoredSecret]
    private var edits: [Edit] = []
    private var removesAll = false

    init(for secrets: [StoredSecret], removedElsewhere: [StoredSecret]) {
        self.before = secrets
        self.removedElsewhere = removedElsewhere
    }

    /// The passwords to be added.
    public var added: [ByteBuffer] {
        self.edits.compactMap { if case .add(let password) = $0 { password } else { nil } }
    }

    /// The passwords to be removed.
    public var removed: [ByteBuffer] {
        self.edits.compactMap { if case .remove(let password) = $0 { password } else { nil } }
    }

    /// The secrets against which each of `removed` must be verified.
    public var candidates: [StoredSecret] { self.before + self.removedElsewhere + self.addedHashes }

    /// The user's secrets that can stand for a password in `added`, if that password matches them.
    public var reusable: [StoredSecret] {
        let removedHashes = self.edits.compactMap { if case .removeHash(let secret) = $0 { secret } else { nil } }
        return self.removesAll ? [] : self.before.filter { !removedHashes.contains($0) }
    }

    private var addedHashes: [StoredSecret] {
        self.edits.compactMap { if case .addHash(let secret) = $0 { secret } else { nil } }
    }

    /// Implements `resetpass`.
    mutating func removeAll() {
        self.removesAll = true
        self.edits = []
    }

    /// Reads a modifier that starts with `>`, `<`, `#` or `!`.
    mutating func read(_ word: ByteBuffer) throws(RuleError) {
        let rest = ByteBuffer(bytes: word.readableBytesView.dropFirst())
        switch word.readableBytesView.first {
        case UInt8(ascii: "#"): self.edits.append(.addHash(try Self.digest(rest)))
        case UInt8(ascii: "!"): self.edits.append(.removeHash(try Self.digest(rest)))
        case _ where rest.readableBytes == 0: throw RuleError("a password cannot be empty")
        case UInt8(ascii: ">"): self.edits.append(.add(rest))
        default: self.edits.append(.remove(rest))
        }
        let additions = self.added.count + self.addedHashes.count
        guard max(additions, self.edits.count - additions) <= UserRights.secretsMax else {
            throw RuleError("a user can have at most \(UserRights.secretsMax) passwords")
        }
    }

    private static func digest(_ text: ByteBuffer) throws(RuleError) -> StoredSecret {
        let digits = text.readableBytesView.prefix(StoredSecret.hashBytes * 2).compactMap {
            Character(Unicode.Scalar($0)).hexDigitValue
        }
        guard digits.count == StoredSecret.hashBytes * 2, text.readableBytes == digits.count else {
            throw RuleError("The password hash must be exactly 64 characters: a SHA-256 hash in hexadecimal")
        }
        let bytes = stride(from: 0, to: digits.count, by: 2).map { UInt8(digits[$0] * 16 + digits[$0 + 1]) }
        return .digest(ByteBuffer(bytes: bytes))
    }

    /// Returns the changes to the user's secrets, and whether a third password replaces one that is not removed
    /// explicitly. `hashed` has a secret for each password in `added`. `matches` has the candidates that each password
    /// in `removed` has matched.
    ///
    /// Removals come first, so that a new password does not displace one that the user keeps.
    public func changes(_ hashed: [StoredSecret], _ matches: [ByteBuffer: [StoredSecret]]) throws(ReplyError)
        -> (changes: [UserChange], replacesOldest: Bool)
    {
        let existing = self.removesAll ? [] : self.before
        var credentials = try self.edit(existing, hashed, matches)
        let replacesOldest = credentials.count > UserRights.secretsMax
        while credentials.count > UserRights.secretsMax {
            credentials.remove(at: credentials.firstIndex { !$0.isNamed } ?? 0)
        }
        let kept = credentials.filter { !$0.isNew }.map(\.secret)
        var changes: [UserChange] = self.removesAll ? [.removeSecrets] : []
        changes += existing.filter { !kept.contains($0) }.map { .removeSecret($0) }
        changes += credentials.filter(\.isNew).map { .addSecret($0.secret) }
        return (changes, replacesOldest)
    }

    private func edit(_ existing: [StoredSecret], _ hashed: [StoredSecret], _ matches: [ByteBuffer: [StoredSecret]])
        throws(ReplyError) -> [Credential]
    {
        precondition(hashed.count == self.added.count, "every new password must be hashed")
        var credentials = existing.map { Credential(secret: $0, isNew: false, isNamed: false) }
        var hashed = hashed[...]
        func add(_ secret: StoredSecret, password: ByteBuffer?) {
            guard let index = credentials.firstIndex(where: { $0.secret == secret }) else {
                return credentials.append(Credential(secret: secret, password: password))
            }
            credentials[index].isNamed = true
        }
        for edit in self.edits {
            let count = credentials.count
            switch edit {
            case .add(let password): add(hashed.removeFirst(), password: password)
            case .addHash(let secret): add(secret, password: nil)
            case .remove(let password):
                let matching = matches[password, default: []]
                credentials.removeAll { $0.password == password || matching.contains($0.secret) }
                guard credentials.count < count || matching.contains(where: self.removedElsewhere.contains) else {
                    throw RuleError(Self.missing).reply(naming: "'<(hidden)'")
                }
            case .removeHash(let secret):
                credentials.removeAll { $0.secret == secret }
                guard credentials.count < count || self.removedElsewhere.contains(secret) else {
                    throw Self.missingHash(among: credentials).reply(naming: "'!(hidden)'")
                }
            }
        }
        return credentials
    }

    private static let missing = "The password you are trying to remove from the user does not exist"

    private static func missingHash(among credentials: [Credential]) -> RuleError {
        guard credentials.contains(where: { if case .password = $0.secret { true } else { false } }) else {
            return RuleError(Self.missing)
        }
        return RuleError(
            "\(Self.missing) as a hash. A password that was set with > is stored with a salt; "
                + "remove it with <password or resetpass")
    }
}
