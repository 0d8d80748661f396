import Crypto
import CryptoExtras
package import GyreMessages
package import NIOCore

/// The reason that a password cannot be stored.
package enum SecretError: Error, Equatable, CustomStringConvertible {
    /// The password is empty or longer than `SecretLimits.passwordBytesMax` bytes.
    case length(Int)
    /// Too many passwords are waiting to be hashed or checked.
    case busy

    package var description: String {
        switch self {
        case .length(let bytes): "a password must be 1 to \(SecretLimits.passwordBytesMax) bytes long, not \(bytes)"
        case .busy: "too many password checks are pending; try again"
        }
    }
}

/// Limits on the cost of checking a secret.
package enum SecretLimits {
    /// The maximum length of a password.
    package static let passwordBytesMax = 1_024
    /// The scrypt parameters N = 2^15, r = 8, p = 3, which OWASP recommends. A hash takes about 0.3 s and 32 MiB.
    static let logCost: UInt8 = 15
    static let blockSize: UInt8 = 8
    static let parallelism: UInt8 = 3
    /// The maximum memory that checking a received password hash may require. Every version of Gyre allows this much,
    /// so a larger value indicates an attack or corruption.
    static let memoryMax = 64 << 20
    /// The maximum of N · r · p, which determines the running time.
    static let workMax = 1 << 20
}

extension StoredSecret {
    /// Hashes a secret for storage. This is fast for a generated secret but slow for a password, so do not call it on
    /// an event loop. `PasswordChecker.store` runs it on another thread.
    ///
    /// Without a `salt`, a password gets a random one.
    package init(hashing secret: String, salt: ByteBuffer? = nil) throws(SecretError) {
        let bytes = Array(secret.utf8)
        guard (1...SecretLimits.passwordBytesMax).contains(bytes.count) else { throw .length(bytes.count) }
        guard !SecretText.isGenerated(bytes) else {
            self = .digest(ByteBuffer(bytes: SHA256.hash(data: bytes)))
            return
        }
        let salt = salt ?? ByteBuffer(bytes: (0..<Self.saltBytes).map { _ in UInt8.random(in: 0...255) })
        let costs = (SecretLimits.logCost, SecretLimits.blockSize, SecretLimits.parallelism)
        guard let hash = Self.scrypt(bytes, salt, costs.0, costs.1, costs.2) else {
            preconditionFailure("the costs are within the limits")
        }
        self = .password(
            logCost: costs.0, blockSize: costs.1, parallelism: costs.2, salt: salt, hash: ByteBuffer(bytes: hash))
    }

    /// Returns a salt that is unique to one user of one cluster, whose ID is random. Nodes that hash the same password
    /// concurrently then store the same secret.
    package static func salt(for user: UserName, inCluster id: UInt64) -> ByteBuffer {
        let input = Array("gyre salt \(id) ".utf8) + Array(buffer: user.bytes)
        return ByteBuffer(bytes: Array(SHA256.hash(data: input)).prefix(Self.saltBytes))
    }

    /// Whether this is a password hash, which is slow to check.
    package var isOfPassword: Bool {
        if case .password = self { true } else { false }
    }

    /// Whether `presented` matches this secret. The comparison takes constant time. Checking a password is slow, so do
    /// not do it on an event loop.
    package func matches(_ presented: ByteBuffer) -> Bool {
        let bytes = Array(buffer: presented)
        guard (1...SecretLimits.passwordBytesMax).contains(bytes.count) else { return false }
        switch self {
        case .digest(let digest):
            return Self.areEqual(Array(SHA256.hash(data: bytes)), Array(buffer: digest))
        case .password(let logCost, let blockSize, let parallelism, let salt, let hash):
            guard hash.readableBytes == Self.hashBytes,
                let found = Self.scrypt(bytes, salt, logCost, blockSize, parallelism)
            else { return false }
            return Self.areEqual(found, Array(buffer: hash))
        }
    }

    /// Hashes a password. Returns nil if the parameters exceed `SecretLimits`, because hashing could then stall the
    /// node.
    private static func scrypt(
        _ password: [UInt8], _ salt: ByteBuffer, _ logCost: UInt8, _ blockSize: UInt8, _ parallelism: UInt8
    ) -> [UInt8]? {
        guard (1...24).contains(logCost), blockSize > 0, parallelism > 0, salt.readableBytes > 0 else { return nil }
        let rounds = 1 << Int(logCost)
        let (memory, work) = (128 * rounds * Int(blockSize), rounds * Int(blockSize) * Int(parallelism))
        guard memory <= SecretLimits.memoryMax, work <= SecretLimits.workMax else { return nil }
        let key = try? KDF.Scrypt.deriveKey(
            from: password, salt: Array(buffer: salt), outputByteCount: Self.hashBytes, rounds: rounds,
            blockSize: Int(blockSize), parallelism: Int(parallelism))
        return key?.withUnsafeBytes { Array($0) }
    }

    /// Compares in constant time, so that the timing does not reveal where the bytes differ.
    private static func areEqual(_ a: [UInt8], _ b: [UInt8]) -> Bool {
        guard a.count == b.count else { return false }
        var difference: UInt8 = 0
        for place in a.indices { difference |= a[place] ^ b[place] }
        return difference == 0
    }
}
