import GyreBase
import GyreMessages

/// The invariants of links between regions (docs/internals/regions.md).
extension Node {
    mutating func checkRegionInvariants() throws(InvariantViolation) {
        let state = self.regions
        guard !state.staged.records.isEmpty || !state.connections.isEmpty else {
            return try require(state.remotes.isEmpty && state.inbox.isEmpty, "a node without regions has a link")
        }
        try self.checkConnections()
        for remote in state.remotes {
            try self.checkOutbox(of: remote)
            var exchanges = 0
            self.exchanges.visit { exchange in
                if exchange.purpose.region == remote.record.name { exchanges += 1 }
            }
            try requireTotal("comparisons with a region", remote.comparison.active, recounted: exchanges)
        }
        // A received record is first merged on the local disk, and then replicated by a put.
        var merges = state.replays.count
        self.diskWork.visit { work in
            if case .region(.merge) = work { merges += 1 }
            if case .region(.inspect) = work { merges += 1 }
        }
        self.puts.visit { put in
            if case .region = put.target, !put.machine.isAnswered { merges += 1 }
        }
        try state.inbox.checkInvariants(mergesInFlight: merges)
    }

    /// Each accepted connection belongs to one linked region, which has at most one connection to each of its nodes.
    private mutating func checkConnections() throws(InvariantViolation) {
        let state = self.regions
        var total = 0
        for remote in state.remotes {
            try require(!remote.record.isRemoved, "a removed region is still linked")
            total += remote.connections.count
            var previous: NodeID?
            for connection in remote.connections {
                try require(state.connections[connection.number] === connection, "a region uses a closed connection")
                guard let hello = connection.hello, hello.region == remote.record.name else {
                    return try require(false, "a connection is used for a region that has not accepted it")
                }
                try require(!remote.record.banned.contains(hello.node), "a banned remote node is still connected")
                try require(
                    previous.map { $0 < hello.node } ?? true, "the connections of a region are not sorted and unique")
                previous = hello.node
            }
        }
        let accepted = state.connections.values.count { $0.hello != nil }
        try requireTotal("connections to other regions", total, recounted: accepted)
    }

    private mutating func checkOutbox(of remote: RemoteRegion) throws(InvariantViolation) {
        var reads = self.regions.fetches.count { $0.remote === remote }
        reads += self.regions.checks.values.count { $0.remote === remote }
        self.diskWork.visit { work in
            if case .region(.read(_, let destination)) = work, destination === remote { reads += 1 }
        }
        var batches: [Batch] = []
        for connection in remote.connections {
            if !connection.batch.shipments.isEmpty { batches.append(connection.batch) }
            batches.append(contentsOf: connection.sent.values)
        }
        try remote.outbox.checkInvariants(readsInFlight: reads, batches: batches)
    }
}
