/// The keys that sign requests. Printing or dumping this value does not show them.
struct Credentials: Sendable, CustomStringConvertible, CustomReflectable {
    /// Text that shares this many consecutive bytes with a credential counts as an echo of it.
    private static let echoBytes = 6
    private static let bytesMax = 16 << 10

    let accessKeyID: String
    let secretAccessKey: String
    let sessionToken: String?

    /// `environment` must not contain empty values.
    init(environment: [String: String]) throws(S3Error) {
        guard let accessKeyID = environment["AWS_ACCESS_KEY_ID"], let secret = environment["AWS_SECRET_ACCESS_KEY"]
        else {
            let missing = ["AWS_ACCESS_KEY_ID", "AWS_SECRET_ACCESS_KEY"].filter { environment[$0] == nil }
            throw S3Error.settings(
                "no credentials for S3: set \(missing.joined(separator: " and ")); profiles, instance roles and"
                    + " web identities are not supported")
        }
        for name in ["AWS_ACCESS_KEY_ID", "AWS_SECRET_ACCESS_KEY", "AWS_SESSION_TOKEN"] {
            guard let value = environment[name] else { continue }
            guard value.utf8.count <= Self.bytesMax else {
                throw S3Error.settings("\(name) is longer than \(Self.bytesMax) bytes")
            }
            let hasOuterSpace = value.hasPrefix(" ") || value.hasSuffix(" ")
            guard !hasOuterSpace, !value.utf8.contains(where: \.isASCIIControl) else {
                throw S3Error.settings(
                    "\(name) contains a line break, a control character, or a space at either end; remove it")
            }
        }
        self.accessKeyID = accessKeyID
        self.secretAccessKey = secret
        self.sessionToken = environment["AWS_SESSION_TOKEN"]
    }

    var description: String { "(hidden)" }
    var customMirror: Mirror { Mirror(self, children: [:]) }

    /// True if `text` contains a part of a credential. Servers echo credentials in errors, sometimes shortened or
    /// escaped.
    func areEchoed(in text: String) -> Bool {
        let bytes = Array(text.utf8)
        for credential in [self.accessKeyID, self.secretAccessKey, self.sessionToken] {
            guard let credential else { continue }
            let secret = Array(credential.utf8)
            let length = min(Self.echoBytes, secret.count)
            if !Self.runs(of: length, in: secret).isDisjoint(with: Self.runs(of: length, in: bytes)) { return true }
        }
        return false
    }

    private static func runs(of length: Int, in bytes: [UInt8]) -> Set<ArraySlice<UInt8>> {
        guard bytes.count >= length else { return [] }
        return Set((0...(bytes.count - length)).map { start in bytes[start..<(start + length)] })
    }
}
