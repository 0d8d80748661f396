import GyreBase
import GyreCausality
import GyreExecutor
import GyreMessages
import NIOCore

/// The options of `GYRE.GET`, `GYRE.PUT` and `GYRE.DEL`.
struct SiblingOptions {
    static let ofGet: [Keyword] = ["R", "PR", "WITHPTTL"]
    static let ofPut: [Keyword] = ["W", "PW", "TTL", "CONTENTTYPE", "INDEX"]
    static let ofDelete: [Keyword] = ["W", "PW"]

    /// Only this much of an argument is converted to text. Every valid quorum or duration is shorter.
    private static let textBytesMax = 256

    /// R or W.
    private(set) var replicas = QuorumSize.standard
    /// PR or PW.
    private(set) var primaries = QuorumSize.standard
    private(set) var timeToLiveMilliseconds: UInt64?
    private(set) var metadata = VersionMetadata.none
    private(set) var showsTimeToLive = false

    /// Reads the arguments from `start` on. Each of the `allowed` options may occur once, except `INDEX`.
    init(_ arguments: Arguments, from start: Int, allowed: [Keyword]) throws(ReplyError) {
        var unused = allowed
        var terms = IndexTerms()
        var reader = OptionReader(arguments, from: start)
        while let option = reader.next() {
            guard let position = unused.firstIndex(of: option) else { throw .syntax }
            if option != "INDEX" { unused.remove(at: position) }
            switch option {
            case "R", "W": self.replicas = try Self.quorum(arguments, at: try reader.take())
            case "PR", "PW": self.primaries = try Self.quorum(arguments, at: try reader.take())
            case "TTL": self.timeToLiveMilliseconds = try Self.timeToLive(arguments, at: try reader.take())
            case "CONTENTTYPE": self.metadata = try Self.metadata(contentType: arguments[try reader.take()])
            case "WITHPTTL": self.showsTimeToLive = true
            case "INDEX": try Self.addTerm(arguments, at: try reader.take(2), to: &terms)
            default: throw .syntax
            }
        }
        guard !terms.isEmpty else { return }
        guard let metadata = try? VersionMetadata(contentType: self.metadata.contentType, fields: terms.fields) else {
            throw ReplyError("ERR the index terms exceed a size limit")
        }
        self.metadata = metadata
    }

    private static func addTerm(_ arguments: Arguments, at index: Int, to terms: inout IndexTerms) throws(ReplyError) {
        do throws(IndexError) {
            try terms.add(arguments[index + 1], to: IndexName(arguments[index].readableBytesView))
        } catch { throw ReplyError("ERR \(error)") }
    }

    /// R or W as a number, or nil if it is a named quorum that cannot be below a majority in a strict bucket.
    var replicaCount: UInt8? {
        switch self.replicas {
        case .one: 1
        case .count(let count): count
        case .standard, .quorum, .all, .matching: nil
        }
    }

    private static func quorum(_ arguments: Arguments, at index: Int) throws(ReplyError) -> QuorumSize {
        guard let size = QuorumSize(parsing: arguments.shown(index, Self.textBytesMax).lowercased()) else {
            throw Self.invalid(arguments, at: index, expected: QuorumSize.parsedForms)
        }
        return size
    }

    private static func timeToLive(_ arguments: Arguments, at index: Int) throws(ReplyError) -> UInt64 {
        guard let span = TimeSpan(parsing: arguments.shown(index, Self.textBytesMax)) else {
            throw Self.invalid(arguments, at: index, expected: TimeSpan.parsedForms)
        }
        return span.timeToLiveMilliseconds
    }

    private static func metadata(contentType: ByteBuffer) throws(ReplyError) -> VersionMetadata {
        let bytes = contentType.readableBytesView
        // HTTP returns the content type in a header, so it must be valid header text.
        guard let metadata = try? VersionMetadata(contentType: contentType, fields: []),
            String(validating: bytes, as: UTF8.self) != nil, bytes.allSatisfy({ $0 >= 0x20 && $0 != 0x7F })
        else {
            throw ReplyError(
                "ERR a content type must be at most \(VersionMetadata.contentTypeBytesMax) bytes of UTF-8 "
                    + "without control characters")
        }
        guard metadata.isOfPlainValue else {
            throw ReplyError(
                "ERR the content type '\(String(buffer: contentType))' is reserved for collections; "
                    + "use the commands of that type, such as SADD or HSET")
        }
        return metadata
    }

    private static func invalid(_ arguments: Arguments, at index: Int, expected: String) -> ReplyError {
        let option = arguments.shown(index - 1, 16).uppercased()
        return ReplyError("ERR invalid \(option) '\(arguments.shown(index, 40))': expected \(expected)")
    }
}
