import GyreClient
import GyreMessages

/// Riak's query parameters that add requirements to a request's R, W, PR and PW. They never lower a quorum.
struct SafetyParameters {
    /// Whether the write must be synced to disk before it is acknowledged.
    let requiresSync: Bool
    private let leastReads: [QuorumSize]
    private let leastWrites: [QuorumSize]
    private let allowsFallbacks: Bool

    init(_ query: Query) throws(Refusal) {
        // Every replica is on a different node, so `node_confirms`, like `rw`, is just a minimum for R and W.
        let both = [try query.size("rw"), try query.size("node_confirms")]
        self.leastReads = both.filter { $0 != .standard }
        self.leastWrites = (both + [try query.size("dw")]).filter { $0 != .standard }
        self.allowsFallbacks = try query.flag("sloppy_quorum", standard: true)
        switch try query.text("sync_on_write") {
        case nil, "default", "backend": self.requiresSync = false
        case "one", "all": self.requiresSync = true
        case let text?:
            throw .badRequest("invalid sync_on_write=\(text.prefix(40)): expected one, all, backend or default")
        }
    }

    /// Whether `raiseQuorums` can have an effect.
    var affectQuorums: Bool { !self.leastWrites.isEmpty || !self.allowsFallbacks }

    /// Raises the quorums of a request to the minimums in these parameters. The node refuses a quorum that exceeds N.
    func raiseQuorums(of request: inout ObjectRequest, in bucket: Bucket) {
        func count(_ size: QuorumSize, or standard: Int) -> Int { size.resolved(replicas: bucket.replicas) ?? standard }
        func raise(_ size: inout QuorumSize, standard: Int, to minimums: [QuorumSize]) {
            for minimum in minimums where count(minimum, or: 0) > count(size, or: standard) { size = minimum }
        }
        raise(&request.reads, standard: bucket.reads, to: self.leastReads)
        raise(&request.writes, standard: bucket.writes, to: self.leastWrites)
        guard !self.allowsFallbacks else { return }
        if count(request.primaryReads, or: bucket.primaryReads) < count(request.reads, or: bucket.reads) {
            request.primaryReads = .matching
        }
        if count(request.primaryWrites, or: bucket.primaryWrites) < count(request.writes, or: bucket.writes) {
            request.primaryWrites = .matching
        }
    }
}
