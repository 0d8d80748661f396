import GyreBase
import NIOCore

/// The options of `CLIENT TRACKING`.
struct TrackingOptions {
    enum Mode { case standard, optIn, optOut, broadcast }

    /// The maximum number of prefixes of one connection.
    static let prefixesMax = 256

    private(set) var redirect: UInt64?
    /// `NOLOOP`.
    private(set) var skipsOwnWrites = false
    private(set) var prefixes: [ByteBuffer] = []
    private var isBroadcast = false
    private var isOptIn = false
    private var isOptOut = false

    var mode: Mode { self.isBroadcast ? .broadcast : self.isOptIn ? .optIn : self.isOptOut ? .optOut : .standard }

    /// Reads the arguments after `ON` or `OFF`.
    init(_ arguments: Arguments) throws(ReplyError) {
        var options = OptionReader(arguments, from: 3)
        while let option = options.next() {
            switch option {
            case "REDIRECT":
                let index = try options.take()
                guard self.redirect == nil else {
                    throw ReplyError("ERR A client can only redirect to a single other client")
                }
                self.redirect = UInt64(bitPattern: try arguments.integer(index))
            case "PREFIX": self.prefixes.append(ByteBuffer(bytes: arguments[try options.take()].readableBytesView))
            case "BCAST": self.isBroadcast = true
            case "OPTIN": self.isOptIn = true
            case "OPTOUT": self.isOptOut = true
            case "NOLOOP": self.skipsOwnWrites = true
            default: throw .syntax
            }
        }
    }

    /// Checks that the options agree with each other, and with those of a client that already tracks.
    func check(after old: Tracker?) throws(ReplyError) {
        let advice = "before disabling tracking for this client, and then re-enabling it with a different mode."
        guard self.isBroadcast || self.prefixes.isEmpty else {
            throw ReplyError("ERR PREFIX option requires BCAST mode to be enabled")
        }
        if let old, old.options.isBroadcast != self.isBroadcast {
            throw ReplyError("ERR You can't switch BCAST mode on/off \(advice)")
        }
        if self.isBroadcast, self.isOptIn || self.isOptOut {
            throw ReplyError("ERR OPTIN and OPTOUT are not compatible with BCAST")
        }
        if self.isOptIn, self.isOptOut { throw ReplyError("ERR You can't specify both OPTIN mode and OPTOUT mode") }
        if let old, self.isOptIn && old.options.isOptOut || self.isOptOut && old.options.isOptIn {
            throw ReplyError("ERR You can't switch OPTIN/OPTOUT mode \(advice)")
        }
        try self.checkPrefixes(besides: old?.prefixes ?? [])
    }

    private func checkPrefixes(besides existing: [ByteBuffer]) throws(ReplyError) {
        guard existing.count + self.prefixes.count <= Self.prefixesMax else {
            throw ReplyError("ERR a connection can track at most \(Self.prefixesMax) prefixes")
        }
        guard self.prefixes.allSatisfy({ $0.readableBytes <= ObjectName.keyBytesMax }) else {
            throw ReplyError("ERR a prefix must be at most \(ObjectName.keyBytesMax) bytes long")
        }
        for (place, prefix) in self.prefixes.enumerated() {
            try Self.refuseOverlap(of: prefix, with: existing[...], called: "an existing")
            try Self.refuseOverlap(of: prefix, with: self.prefixes[(place + 1)...], called: "another provided")
        }
    }

    private static func refuseOverlap(
        of prefix: ByteBuffer, with others: ArraySlice<ByteBuffer>, called description: String
    ) throws(ReplyError) {
        let bytes = prefix.readableBytesView
        for other in others
        where bytes.starts(with: other.readableBytesView) || other.readableBytesView.starts(with: bytes) {
            throw ReplyError(
                "ERR Prefix '\(String(buffer: prefix))' overlaps with \(description) prefix '\(String(buffer: other))'. "
                    + "Prefixes for a single client must not overlap.")
        }
    }
}
