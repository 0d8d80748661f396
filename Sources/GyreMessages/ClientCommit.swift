public import GyreBase
public import GyreCausality
public import NIOCore

/// The commit of a client's optimistic transaction. All writes are applied if no key that was read has changed.
/// Otherwise none is.
public struct ClientCommit: Hashable, Sendable {
    /// A key as the client has read it.
    public struct Read: Hashable, Sendable {
        public let name: ObjectName
        public let version: KeyVersion

        public init(_ name: ObjectName, version: KeyVersion) { (self.name, self.version) = (name, version) }
    }

    /// A put or a delete, which replaces all siblings.
    public struct Write: Hashable, Sendable {
        public let name: ObjectName
        /// Nil for a delete.
        public let value: ByteBuffer?
        public let metadata: VersionMetadata
        /// Nil for the bucket's default TTL.
        public var timeToLiveMilliseconds: UInt64?
        /// See `PutRequest.exactExpiry`.
        public var exactExpiry: WallTime?

        public init(
            _ name: ObjectName, value: ByteBuffer?, metadata: VersionMetadata = .none,
            timeToLiveMilliseconds: UInt64? = nil
        ) {
            (self.name, self.value, self.metadata) = (name, value, metadata)
            self.timeToLiveMilliseconds = timeToLiveMilliseconds
        }
    }

    public let reads: [Read]
    public let writes: [Write]

    public init(reads: [Read], writes: [Write]) { (self.reads, self.writes) = (reads, writes) }

    /// The keys of the commit. A key that is both read and written appears twice.
    public var names: [ObjectName] { self.reads.map(\.name) + self.writes.map(\.name) }

    /// The approximate size of the commit in bytes.
    public var bytes: Int {
        var bytes = 0
        for name in self.names { bytes += name.bucket.readableBytes + name.key.readableBytes }
        for read in self.reads { bytes += read.version.context.entries.count * MemoryLayout<Dot>.stride }
        for write in self.writes { bytes += (write.value?.readableBytes ?? 0) + write.metadata.encodedBytesMax }
        return bytes
    }

    /// The equivalent gets, puts and deletes, for permission checks and the audit log.
    public var parts: [ClientRequest] {
        let id = RequestID(client: 0, sequence: 0)
        let gets = self.reads.map { ClientRequest.get(GetRequest(name: $0.name)) }
        let writes = self.writes.map { write -> ClientRequest in
            guard let value = write.value else {
                return .delete(DeleteRequest(id: id, name: write.name, seen: .overwrite))
            }
            return .put(PutRequest(id: id, name: write.name, seen: .overwrite, value: value))
        }
        return gets + writes
    }
}
