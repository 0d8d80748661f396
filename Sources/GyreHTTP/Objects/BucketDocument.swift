import GyreClient
import GyreMessages
import GyreReports
import NIOCore

/// Converts bucket properties to and from Riak's JSON format.
enum BucketDocument {
    /// Returns a bucket's properties as `{"props":{…}}`.
    static func text(_ record: BucketRecord, _ report: BucketReport) -> JSONText {
        let properties = record.properties
        func size(_ size: QuorumSize, _ standard: Int) -> JSONText {
            switch size {
            case .standard, .matching: .unsigned(UInt64(standard))
            case .one: .text("one")
            case .quorum: .text("quorum")
            case .all: .text("all")
            case .count(let count): .unsigned(UInt64(count))
            }
        }
        let seconds = properties.timeToLiveMilliseconds.map { JSONText.number(Double($0) / 1_000) } ?? .null
        let strictness = report.strictness(of: record.name)
        let standard = report.standardQuorums(of: record.name.bytes)
        let home = properties.home.map { [("home", JSONText.text($0.region))] } ?? []
        return .object([
            (
                "props",
                .object(
                    [
                        ("name", .text(String(buffer: record.name.bytes))),
                        ("n_val", .unsigned(UInt64(report.replicas))),
                        ("r", size(properties.reads, standard.reads)), ("w", size(properties.writes, standard.writes)),
                        ("dw", size(properties.writes, standard.writes)), ("pr", size(properties.primaryReads, 0)),
                        ("pw", size(properties.primaryWrites, 0)), ("allow_mult", .bool(!record.showsLatestOnly)),
                        ("last_write_wins", .bool(record.showsLatestOnly)), ("ttl_s", seconds),
                        ("sloppy", .bool(strictness?.isSloppy ?? properties.allowsFallbacks)),
                        ("strict", .text(strictness?.guarantee.word ?? "off")),
                        ("strict_reason", strictness?.guarantee.reason.map(JSONText.text) ?? .null),
                    ] + home)
            )
        ])
    }

    /// Parses `{"props":{…}}` into changes to the bucket that `report` describes.
    /// - Throws: 400 for a malformed document or an unknown property.
    static func changes(in document: ByteBuffer, _ report: BucketReport) throws(Refusal) -> [BucketChange] {
        guard let fields = JSONFields(props: document) else {
            throw .badRequest("the body must be {\"props\":{…}}, with at most \(JSONFields.countMax) properties")
        }
        var changes: [BucketChange] = []
        var minimums: [(name: String, size: QuorumSize)] = []
        for (name, value) in fields.all {
            if name == "dw" || name == "rw" {
                minimums.append((name, try self.size(name, value)))
            } else if let change = try self.change(name, value) {
                changes.append(change)
            }
        }
        let isSentBack = fields.all.contains { $0.0 == "name" }
        for (name, size) in minimums {
            self.raiseQuorums(in: &changes, to: size, includingReads: name == "rw", isSentBack: isSentBack, report)
        }
        let rules = Set(changes.filter { if case .siblings = $0 { true } else { false } })
        guard rules.count <= 1 else { throw .badRequest("allow_mult and last_write_wins contradict each other") }
        guard changes.count <= BucketChange.countMax, !changes.isEmpty || !minimums.isEmpty else {
            throw .badRequest("the request must set 1 to \(BucketChange.countMax) properties")
        }
        return changes
    }

    /// Applies `dw` or `rw`, which are not stored. `dw` raises the bucket's W, and `rw` raises both R and W.
    private static func raiseQuorums(
        in changes: inout [BucketChange], to minimum: QuorumSize, includingReads: Bool, isSentBack: Bool,
        _ report: BucketReport
    ) {
        let replicas = Int(report.replicas)
        guard let least = minimum.resolved(replicas: replicas), var properties = report.buckets.first?.properties
        else { return }
        // A client that reads the properties, edits `w` and writes them back also sends the default `dw`. Ignore that
        // value, so that it does not undo the edit.
        if isSentBack, !includingReads, minimum == .count(report.writes),
            changes.contains(where: { if case .writes = $0 { true } else { false } })
        {
            return
        }
        for change in changes { properties.apply(change) }
        if least > properties.writes.resolved(replicas: replicas) ?? Int(report.writes) {
            changes.append(.writes(minimum))
        }
        if includingReads, least > properties.reads.resolved(replicas: replicas) ?? Int(report.reads) {
            changes.append(.reads(minimum))
        }
    }

    private static func size(_ name: String, _ value: JSONInput) throws(Refusal) -> QuorumSize {
        func refusal(_ forms: String) -> Refusal { .badRequest("props.\(name) must be \(forms)") }
        switch value {
        case .null, .text("default"): return .standard
        case .text("one"): return .one
        case .text("quorum"): return .quorum
        case .text("all"): return .all
        case .integer(0) where name != "r" && name != "w": return .standard
        case .integer(let number):
            guard let count = UInt8(exactly: number), count > 0 else { throw refusal("a number from 1 to N") }
            return .count(count)
        default: throw refusal("a number from 1 to N, \"one\", \"quorum\", \"all\" or \"default\"")
        }
    }

    private static func change(_ name: String, _ value: JSONInput) throws(Refusal) -> BucketChange? {
        func refusal(_ forms: String) -> Refusal { .badRequest("props.\(name) must be \(forms)") }
        func flag() throws(Refusal) -> Bool {
            guard case .bool(let flag) = value else { throw refusal("true or false") }
            return flag
        }
        switch name {
        case "name", "strict", "strict_reason": return nil
        case "n_val":
            guard case .integer(let number) = value, let count = UInt8(exactly: number) else {
                throw refusal("the cluster's number of replicas")
            }
            return .replicas(count)
        case "r": return .reads(try self.size(name, value))
        case "w": return .writes(try self.size(name, value))
        case "pr": return .primaryReads(try self.size(name, value))
        case "pw": return .primaryWrites(try self.size(name, value))
        case "allow_mult": return .siblings(try flag() ? .showAll : .lastWriteWins)
        case "last_write_wins": return .siblings(try flag() ? .lastWriteWins : .showAll)
        case "sloppy": return .sloppy(try flag())
        case "home":
            if case .null = value { return .home(nil) }
            guard case .text(let region) = value, RegionRecord.objection(toName: region) == nil else {
                throw refusal("a region name, or null to allow writes in all regions")
            }
            return .home(BucketHome(region, isMoving: true))
        case "ttl_s":
            switch value {
            case .null: return .timeToLive(nil)
            case .integer(let seconds) where seconds > 0 && seconds < 1 << 40:
                return .timeToLive(UInt64(seconds) * 1_000)
            case .number(let seconds) where seconds >= 0.001 && seconds < 1e12:
                return .timeToLive(UInt64(seconds * 1_000))
            default: throw refusal("a number of seconds, or null for no expiry")
            }
        default:
            throw .badRequest(
                "unknown bucket property '\(name.prefix(40))'",
                try: "use n_val, r, w, dw, rw, pr, pw, allow_mult, last_write_wins, ttl_s, sloppy or home")
        }
    }

    /// The changes that reset all properties to the cluster's defaults.
    static let reset: [BucketChange] = [
        .reads(.standard), .writes(.standard), .primaryReads(.standard), .primaryWrites(.standard), .siblings(nil),
        .timeToLive(nil), .sloppy(nil), .home(nil),
    ]
}

extension BucketRecord {
    /// Whether a read in this bucket returns only the latest value (last-write-wins).
    var showsLatestOnly: Bool {
        (self.properties.siblings ?? .standard(of: self.name.bytes)) == .lastWriteWins
    }
}
