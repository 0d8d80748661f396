public import NIOCore

/// The hash of a user's secret, which can verify the secret but does not reveal it.
public enum StoredSecret: Hashable, Sendable {
    /// The SHA-256 of a generated secret. The secret has 32 random bytes and cannot be guessed, so a fast hash is
    /// enough.
    case digest(ByteBuffer)
    /// The scrypt hash (RFC 7914) of a user-chosen password, with N = 2^`logCost`, r and p. It is slow by design, to
    /// hinder guessing.
    case password(logCost: UInt8, blockSize: UInt8, parallelism: UInt8, salt: ByteBuffer, hash: ByteBuffer)

    /// The size of a digest or a password hash in bytes.
    public static let hashBytes = 32
    public static let saltBytes = 16
}
