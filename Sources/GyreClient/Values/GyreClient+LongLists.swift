package import GyreBase
package import GyreCausality
package import GyreExecutor
package import GyreMessages
import NIOCore

/// Long lists for backups, import and export (docs/internals/collections.md#long-lists).
extension GyreClient {
    private static let (segmentTimeout, pinSeconds) = (Duration.seconds(30), 3_600 as UInt64)

    /// Reads a key in its stored form. A long list is returned without its segments, and a large collection as its
    /// journal.
    package func stored(_ name: ObjectName) async throws(GyreError) -> ClientResponse {
        var get = GetRequest(name: name, reads: .quorum, primaryReads: .matching)
        get.journal = .whole
        return try await self.call(.get(get), timeout: Self.segmentTimeout)
    }

    /// Returns all long lists and their sizes in bytes.
    package func longLists(timeout: Duration) async throws(GyreError) -> [ObjectName: Int] {
        var (found, cursor) = ([ObjectName: Int](), String?.none)
        repeat {
            let page = try await self.keys(bucket: String(buffer: SegmentID.bucket), cursor: cursor, timeout: timeout)
            for family in page.names.compactMap({ UInt64(String(buffer: $0), radix: 16) }) {
                for field in try await self.collection(SegmentID.registry(of: family), timeout: timeout)?.all ?? [] {
                    guard let name = ObjectName(registryField: field.name, value: field.value),
                        case .found(let record) = try await self.stored(name),
                        let list = (try? Siblings(encoded: record))?.versions.first.flatMap({ Collection($0) }),
                        list.isLong
                    else { continue }
                    found[name] = list.bytes + list.sums.bytes
                }
            }
            cursor = page.cursor
        } while cursor != nil
        return found
    }

    /// Reads a key. If it is a long list, the result is a consistent snapshot of all its elements.
    package func whole(_ name: ObjectName, at now: WallTime) async throws -> KeyState {
        var (values, gone) = ([SegmentID: ByteBuffer](), Set<SegmentID>())
        reading: while true {
            var key = try KeyState(try await self.stored(name), name, at: now)
            guard let head = try? key.list(), head.isLong else { return key }
            for id in head.segments.map(\.id).fromBothEnds where values[id] == nil {
                var segment = try KeyState(try await self.stored(id.name), id.name, at: now)
                values[id] = try segment.collection(.hash).segmentBytes
                guard values[id] == nil else { continue }
                guard gone.insert(id).inserted, gone.count < 100 else { throw GyreError(Failure.missingSegment) }
                continue reading
            }
            guard let list = head.expanded(from: values) else { throw GyreError(Failure.corrupt) }
            key.replaceMembers(with: list)
            return key
        }
    }

    /// Stores a long list. `families` identifies the groups of its segments. They are pinned during the call, so that
    /// no node deletes the segments as unused.
    ///
    /// First `segments` is called to store the segments on W owners, but at least on a majority. Then `head` is called
    /// to store the list itself.
    package func store(
        list name: ObjectName, families: Set<UInt64>, at now: UInt64, segments: (QuorumSize) async throws -> Void,
        head: () async throws -> Void
    ) async throws {
        let (pin, began) = (ByteBuffer(string: hexadecimal(.random(in: 0 ... .max))), ContinuousClock.now)
        func change(_ edits: [MemberEdit]) async throws {
            for registry in families.map(SegmentID.registry) {
                _ = try await self.apply(
                    .change(CollectionChange(kind: .hash, edits: edits)), to: registry, WriteQuorums(writes: .quorum),
                    primaryWrites: .matching, timeout: Self.segmentTimeout)
            }
        }
        try await change([
            .put(field: name.registryField, value: ByteBuffer()),
            .put(field: pin, value: ByteBuffer(string: "pin"), expiry: now + Self.pinSeconds * 1_000),
        ])
        let bucket = try await self.bucket(String(buffer: name.bucket), timeout: Self.segmentTimeout)
        try await segments(bucket.writes * 2 > bucket.replicas ? .count(UInt8(clamping: bucket.writes)) : .quorum)
        guard .now - began < .seconds(Self.pinSeconds / 2) else {
            throw GyreError(.timeout, "storing the segments of a long list took more than 30 minutes")
        }
        try await head()
        try await change([.remove(pin)])
    }
}

extension [SegmentID] {
    /// The segments, taken alternately from the front and the back. The ends are read first because clients pop them
    /// first.
    package var fromBothEnds: [SegmentID] { self.indices.map { self[$0 % 2 == 0 ? $0 / 2 : self.count - 1 - $0 / 2] } }
}
