import ArgumentParser
import GyreBase
import GyreClient
import NIOCore

/// The key of a command, and its bucket.
struct KeyOptions: ParsableArguments {
    @Option(help: "Bucket that contains the key.") var bucket = "default"
    @Argument(help: ArgumentHelp("The key. Required unless --encoded-key is given.", valueName: "key"))
    var positional: KeyText?
    @OptionGroup var encoded: EncodedKeyOption

    var key: KeyText {
        guard let key = self.encoded.key ?? self.positional else { preconditionFailure("validate() requires a key") }
        return key
    }

    func validate() throws {
        guard try self.encoded.key(or: self.positional) != nil else {
            throw ValidationError("specify a KEY; if it starts with a dash, put the options first and then -- KEY")
        }
    }

    /// Returns the bucket and key as an `ObjectName`. Throws if either has an invalid length.
    func name() throws(GyreError) -> ObjectName { try objectName(self.bucket, self.key) }
}

/// The option that makes a word such as `--encoded-key=a%FF`, as `gyre keys` prints it, work in place of a key.
struct EncodedKeyOption: ParsableArguments {
    // This is a list so that a second key is rejected. ArgumentParser would otherwise keep only the last one.
    @Option(
        name: .customLong("encoded-key"),
        help: ArgumentHelp(
            "A percent-encoded key, as 'gyre keys' prints it. Use it in place of KEY.", valueName: "key"),
        transform: KeyText.init(encoded:))
    var keys: [KeyText] = []

    var key: KeyText? { self.keys.first }

    func validate() throws {
        guard self.keys.count <= 1 else { throw ValidationError("--encoded-key can be given only once") }
    }

    /// Returns the encoded key or the positional one. Throws if both were given.
    func key(or positional: KeyText?) throws -> KeyText? {
        guard self.key == nil || positional == nil else {
            throw ValidationError("specify either a KEY or --encoded-key, not both")
        }
        return self.key ?? positional
    }
}

/// Creates an `ObjectName`. Throws `badRequest`, stating the limit, if the bucket or key has an invalid length.
func objectName(_ bucket: String, _ key: KeyText) throws(GyreError) -> ObjectName {
    do throws(ObjectNameError) {
        return try ObjectName(bucket: ByteBuffer(string: bucket), key: key.bytes)
    } catch {
        switch error {
        case .bucket(let bytes, let most):
            throw GyreError(.badRequest, "a bucket name must be 1 to \(most) bytes long, not \(bytes)")
        case .key(let bytes, let most):
            throw GyreError(.badRequest, "a key must be 1 to \(most) bytes long, not \(bytes)")
        }
    }
}
