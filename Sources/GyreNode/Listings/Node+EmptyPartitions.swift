import GyreBase
import GyreMembership
import GyreMessages
import GyreRing
import GyreStorage
import NIOCore

/// Finding the partitions that a listing or a clear can skip (docs/ARCHITECTURE.md).
extension Node {
    /// Prepares to collect the key counts of `bucket` for `tokens`. Returns nil if listing those tokens is likely to be
    /// cheaper.
    ///
    /// The caller needs about `keysWanted` more keys. It must pass the returned `peers` to `requestKeyCounts`.
    mutating func planKeyCounts(
        of bucket: ByteBuffer, in tokens: ClosedRange<Token>, keysWanted: Int, leftOut: [NodeID],
        quorum: ClearQuorum? = nil
    ) -> (empty: EmptyPartitions, peers: [NodeID])? {
        let own = self.keyCounts(of: bucket)
        let peers = own.owners.filter {
            !leftOut.contains($0) && !self.isAvoided($0) && self.membership.record(of: $0) != nil
        }
        let partitions =
            self.ring.partition(of: tokens.lowerBound).index...self.ring.partition(of: tokens.upperBound).index
        // Listing an empty partition costs up to R requests, and collecting the key counts costs one per peer.
        let saved = own.emptyPartitionsExpected(among: partitions.count, beforeKeys: keysWanted) * own.needed
        guard !peers.isEmpty, saved > peers.count else { return nil }
        let needed = own.counts.indices.map { partition in
            max(own.needed, quorum?.needed(of: self.ring.owners(of: PartitionID(index: partition))) ?? 0)
        }
        var empty = EmptyPartitions(
            partitions: partitions, own: own, me: self.me, asked: peers, needed: needed, absent: quorum?.absent ?? [])
        // Unlike the peers' counts, the local counts omit prepared transactions, so list the partitions of their keys.
        for part in self.transactions.parts.values {
            for record in part.records where record.name.bucket == bucket { empty.markOccupied(record.name.token) }
        }
        return (empty, peers)
    }

    /// Asks `peers` for their key counts on behalf of the listing or clear that has `tag`, which also handles the
    /// timeout.
    mutating func requestKeyCounts(of bucket: ByteBuffer, from peers: [NodeID], tag: UInt64, timeout: TimeSpan) {
        let milliseconds = UInt32(clamping: max(1, timeout.wholeMilliseconds))
        for node in peers {
            let request = ClientRequest.admin(.relay(node, .keyCounts(bucket)))
            self.send(node, .forward(tag: tag, timeoutMilliseconds: milliseconds, request))
        }
    }

    /// Handles a peer's answer to `requestKeyCounts`.
    mutating func onKeyCounts(from node: NodeID, _ tag: UInt64, _ response: ClientResponse) {
        guard self.isInFlight(tag) else { return }
        var counts: KeyCounts?
        if case .inquired(let body) = response {
            // Ignoring invalid counts is safe: it only means that fewer partitions are skipped.
            counts = try? KeyCounts(encoded: body)
            if counts == nil { self.counters.malformedMessages += 1 }
        }
        if let index = self.lists.index(of: tag) {
            self.onCountedToList(from: node, index, counts)
        } else if let index = self.clears.index(of: tag) {
            self.onCountedToClear(from: node, index, counts)
        }
    }
}

extension KeyCounts {
    /// How many empty partitions a walk over `partitions` is likely to pass before it has found `keysWanted` keys.
    ///
    /// Keys are spread evenly over the ring, so the partitions of one node are a sample of all of them.
    fileprivate func emptyPartitionsExpected(among partitions: Int, beforeKeys keysWanted: Int) -> Int {
        let known = self.counts.compactMap { $0?.keys }
        guard !known.isEmpty else { return partitions }
        let empty = known.count { $0 == 0 }
        let keys = known.reduce(0, +)
        let inAll = partitions * empty / known.count
        return keys == 0 ? inAll : min(inAll, keysWanted * empty / keys)
    }
}
