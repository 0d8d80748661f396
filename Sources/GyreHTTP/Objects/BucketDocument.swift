import GyreClient
import GyreMessages
import GyreReports
import NIOCore

/// Converts bucket properties to Riak's JSON format.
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

    /// The changes that reset the properties to the cluster's defaults. The home region stays, because a bucket
    /// without one is not strict across regions.
    static let reset: [BucketChange] = [
        .reads(.standard), .writes(.standard), .primaryReads(.standard), .primaryWrites(.standard), .siblings(nil),
        .timeToLive(nil), .sloppy(nil),
    ]
}

extension BucketRecord {
    /// Whether a read in this bucket returns only the latest value (last-write-wins).
    var showsLatestOnly: Bool {
        (self.properties.siblings ?? .standard(of: self.name.bytes)) == .lastWriteWins
    }
}
