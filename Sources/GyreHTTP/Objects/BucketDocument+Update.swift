import GyreClient
import GyreMessages
import GyreReports
import NIOCore

/// Parses a change of bucket properties.
extension BucketDocument {
    /// Parses `{"props":{…}}` into an update of the bucket `record`.
    /// - Throws: 400 for a malformed document, or for a property that cannot take effect.
    static func update(
        in document: JSONText, _ record: BucketRecord, _ report: BucketReport
    ) throws(Refusal) -> BucketUpdate {
        let body = try JSONObject(document, in: "the body", known: ["props"])
        let properties = try JSONObject(body["props"] ?? .null, in: "props")
        // Only a document that was read from this route has the name. It also has fields that merely report a state.
        let isSentBack = properties["name"] != nil
        let strictState = report.strictness(of: record.name)?.guarantee.word ?? "off"
        var update = BucketUpdate([])
        var minimums: [(name: String, size: QuorumSize)] = []
        for (name, value) in properties.fields {
            switch (name, value) {
            case ("dw", _), ("rw", _): minimums.append((name, try self.size(name, value)))
            case ("name", .text(String(buffer: record.name.bytes))): break
            case ("name", _): throw .badRequest("props.name must be the name of the bucket in the path", try: "omit it")
            case ("strict_reason", _):
                guard isSentBack else { throw .badRequest("props.strict_reason is read-only", try: "omit it") }
            case ("strict", .text(strictState)) where isSentBack: break
            case ("strict", .bool(true)), ("strict", .text("on")), ("strict", .text("in_force")),
                ("strict", .text("waiting")):
                update.makesStrict = true
            case ("strict", _):
                throw .badRequest("props.strict must be true or \"on\"", try: "to end strict mode, set sloppy to true")
            default: update.changes.append(try self.change(name, value))
            }
        }
        for (name, size) in minimums {
            self.raiseQuorums(
                in: &update.changes, to: size, includingReads: name == "rw", isSentBack: isSentBack, report)
        }
        let rules = Set(update.changes.filter { if case .siblings = $0 { true } else { false } })
        guard rules.count <= 1 else { throw .badRequest("allow_mult and last_write_wins contradict each other") }
        guard update.makesStrict || !update.changes.isEmpty || !minimums.isEmpty else {
            throw .badRequest("the request must set at least one property")
        }
        return update
    }

    /// Applies `dw` or `rw`, which are not stored. `dw` raises the bucket's W, and `rw` raises both R and W.
    private static func raiseQuorums(
        in changes: inout [BucketChange], to minimum: QuorumSize, includingReads: Bool, isSentBack: Bool,
        _ report: BucketReport
    ) {
        let replicas = Int(report.replicas)
        guard let least = minimum.resolved(replicas: replicas), let record = report.buckets.first else { return }
        let standard = report.standardQuorums(of: record.name.bytes)
        var properties = record.properties
        // A client that reads the properties, edits `w` and writes them back also sends the `dw` that it has read.
        // Ignore that value, so that it does not undo the edit.
        let shown = properties.writes == .standard ? .count(UInt8(clamping: standard.writes)) : properties.writes
        if isSentBack, !includingReads, minimum == shown,
            changes.contains(where: { if case .writes = $0 { true } else { false } })
        {
            return
        }
        for change in changes { properties.apply(change) }
        if least > properties.writes.resolved(replicas: replicas) ?? standard.writes {
            changes.append(.writes(minimum))
        }
        if includingReads, least > properties.reads.resolved(replicas: replicas) ?? standard.reads {
            changes.append(.reads(minimum))
        }
    }

    private static func size(_ name: String, _ value: JSONText) throws(Refusal) -> QuorumSize {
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

    private static func change(_ name: String, _ value: JSONText) throws(Refusal) -> BucketChange {
        func refusal(_ forms: String) -> Refusal { .badRequest("props.\(name) must be \(forms)") }
        func flag() throws(Refusal) -> Bool {
            guard case .bool(let flag) = value else { throw refusal("true or false") }
            return flag
        }
        switch name {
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
                return .timeToLive(UInt64((seconds * 1_000).rounded()))
            default: throw refusal("a number of seconds, or null for no expiry")
            }
        default:
            throw .badRequest(
                "unknown bucket property '\(name.prefix(40))'",
                try: "use n_val, r, w, dw, rw, pr, pw, allow_mult, last_write_wins, ttl_s, sloppy, strict or home")
        }
    }
}
