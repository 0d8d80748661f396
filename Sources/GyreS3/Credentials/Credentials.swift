import GyreBase

/// The keys that sign requests. Printing or dumping this value does not show them.
struct Credentials: Equatable, Sendable, CustomStringConvertible, CustomReflectable {
    static let bytesMax = 16 << 10

    let accessKeyID: String
    let secretAccessKey: String
    let sessionToken: String?
    /// Nil if the source states no expiry.
    var expiry: WallTime?

    /// Reads the access key, the secret and the optional token, which have the given names in `values`. `values` must
    /// not contain empty strings. `place` follows a name in an error.
    init(_ values: [String: String], names: (key: String, secret: String, token: String), place: String = "")
        throws(S3Error)
    {
        guard let accessKeyID = values[names.key], let secret = values[names.secret] else {
            let missing = values[names.key] == nil ? names.key : names.secret
            throw S3Error.settings(
                "incomplete credentials for S3: set \(missing)\(place); an access key and its secret are both required")
        }
        for name in [names.key, names.secret, names.token] {
            if let value = values[name] { try Self.check(value, name: name + place) }
        }
        self.accessKeyID = accessKeyID
        self.secretAccessKey = secret
        self.sessionToken = values[names.token]
    }

    /// Checks that a secret can be sent in a header.
    static func check(_ value: String, name: String) throws(S3Error) {
        guard value.utf8.count <= self.bytesMax else {
            throw S3Error.settings("\(name) is longer than \(self.bytesMax) bytes")
        }
        let hasOuterSpace = value.hasPrefix(" ") || value.hasSuffix(" ")
        guard !hasOuterSpace, !value.utf8.contains(where: \.isASCIIControl) else {
            throw S3Error.settings(
                "\(name) contains a line break, a control character, or a space at either end; remove it")
        }
    }

    var description: String { "(hidden)" }
    var customMirror: Mirror { Mirror(self, children: [:]) }

    /// The values that must not appear in an error.
    var secrets: [String] { [self.accessKeyID, self.secretAccessKey, self.sessionToken].compactMap { $0 } }
}
