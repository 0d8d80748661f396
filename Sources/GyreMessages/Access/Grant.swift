public import NIOCore

/// What a user may do with a bucket, or with the cluster.
public struct Permissions: OptionSet, Hashable, Sendable {
    // On the wire and on disk; never renumber.
    /// Read keys, and see which nodes store them.
    public static let read = Permissions(rawValue: 1)
    /// Write and delete keys.
    public static let write = Permissions(rawValue: 2)
    /// List keys. If granted on all buckets, also list the names of buckets.
    public static let list = Permissions(rawValue: 4)
    /// Change bucket properties. If granted on all buckets, also manage members, users and repairs. It does not imply
    /// the other permissions.
    public static let admin = Permissions(rawValue: 8)
    public static let all: Permissions = [.read, .write, .list, .admin]

    public let rawValue: UInt8

    public init(rawValue: UInt8) { self.rawValue = rawValue }

    private static let words: [(word: String, permission: Permissions)] = [
        ("read", .read), ("write", .write), ("list", .list), ("admin", .admin),
    ]

    /// The names of the permissions, separated by commas, in a fixed order.
    public var text: String { Self.words.filter { self.contains($0.permission) }.map(\.word).joined(separator: ",") }

    /// Parses comma-separated names in any order. Returns nil if a name is unknown or repeated.
    public init?(text: some StringProtocol) {
        var permissions: Permissions = []
        for part in text.split(separator: ",", omittingEmptySubsequences: false) {
            guard let known = Self.words.first(where: { $0.word == part }), !permissions.contains(known.permission)
            else { return nil }
            permissions.insert(known.permission)
        }
        self = permissions
    }
}

/// The buckets to which a grant applies.
public enum BucketScope: Hashable, Comparable, Sendable {
    /// All buckets, and the cluster itself: `*`.
    case all
    /// One bucket: `carts`.
    case bucket(BucketName)
    /// All buckets whose names start with the prefix or equal it: `carts*`.
    case prefix(BucketName)

    /// Whether the scope includes `bucket`.
    public func covers(_ bucket: ByteBuffer) -> Bool {
        switch self {
        case .all: true
        case .bucket(let name): name.bytes == bucket
        case .prefix(let name): bucket.readableBytesView.starts(with: name.bytes.readableBytesView)
        }
    }

    /// Whether the scope includes every bucket of `other`.
    public func covers(_ other: BucketScope) -> Bool {
        switch other {
        case .all: self == .all
        case .bucket(let name): self.covers(name.bytes)
        case .prefix(let name): if case .bucket = self { false } else { self.covers(name.bytes) }
        }
    }

    /// The intersection of two scopes; nil if it is empty. If two scopes overlap, one always contains the other.
    public func common(with other: BucketScope) -> BucketScope? {
        if self.covers(other) { return other }
        return other.covers(self) ? self : nil
    }
}

/// Permissions on some buckets, written `read,write:carts*`.
public struct Grant: Hashable, Sendable, CustomStringConvertible {
    /// The granted permissions, which are never empty.
    public var permissions: Permissions
    public var scope: BucketScope

    public init(_ permissions: Permissions, on scope: BucketScope) {
        self.permissions = permissions
        self.scope = scope
    }

    /// The permissions and the scope, separated by a colon. Equal grants have equal descriptions.
    public var description: String { "\(self.permissions.text):\(self.scope.text)" }

    /// Parses a `description`, with the permissions in any order. Returns nil if it is invalid.
    public init?(text: String) {
        guard let colon = text.utf8.firstIndex(of: UInt8(ascii: ":")),
            let permissions = Permissions(text: text[..<colon]),
            let scope = BucketScope(text: text[text.utf8.index(after: colon)...])
        else { return nil }
        self.init(permissions, on: scope)
    }
}

// MARK: - Text form of scopes

extension BucketScope {
    /// `*`, a bucket name, or a prefix followed by `*`. Equal scopes have equal texts.
    public var text: String {
        switch self {
        case .all: "*"
        case .bucket(let name): Self.text(of: name.bytes)
        case .prefix(let name): Self.text(of: name.bytes) + "*"
        }
    }

    /// Escapes a bucket name, writing `%HH` for unprintable bytes and for `%` and `*`.
    public static func text(of name: ByteBuffer) -> String {
        let text = String(validating: name.readableBytesView, as: UTF8.self)
        // If the name is not printable UTF-8, escape every byte except printable ASCII.
        let isText = text.map { !$0.unicodeScalars.contains { $0 != ":" && UserName.isBarred($0) } } ?? false
        var shown: [UInt8] = []
        for byte in name.readableBytesView {
            if byte != UInt8(ascii: "%"), byte != UInt8(ascii: "*"), (0x21...0x7E).contains(byte) || isText {
                shown.append(byte)
            } else {
                shown.append(UInt8(ascii: "%"))
                shown.append(contentsOf: String(UInt16(byte) + 0x100, radix: 16, uppercase: true).utf8.dropFirst())
            }
        }
        return String(decoding: shown, as: UTF8.self)
    }

    /// Parses the `text` of a scope. Returns nil unless the spelling is canonical.
    public init?(text: some StringProtocol) {
        if text == "*" {
            self = .all
            return
        }
        var rest = Array(text.utf8)[...]
        let isPrefix = rest.last == UInt8(ascii: "*")
        if isPrefix { rest.removeLast() }
        var bytes = ByteBuffer()
        while var byte = rest.popFirst() {
            if byte == UInt8(ascii: "%") {
                let digits = rest.prefix(2).compactMap { Character(UnicodeScalar($0)).hexDigitValue }
                guard digits.count == 2 else { return nil }
                byte = UInt8(digits[0] * 16 + digits[1])
                rest = rest.dropFirst(2)
            }
            bytes.writeInteger(byte)
        }
        guard let name = try? BucketName(bytes) else { return nil }
        self = isPrefix ? .prefix(name) : .bucket(name)
        guard self.text.utf8.elementsEqual(text.utf8) else { return nil }
    }
}
