package import GyreBase
package import GyreCausality
package import NIOCore

/// The end of a client's optimistic transaction: all writes are done if no key that was read has changed, and else none. Pure value.
package struct ClientCommit: Hashable, Sendable {
    /// A key as the client has read it.
    package struct Read: Hashable, Sendable {
        package let name: ObjectName
        package let version: KeyVersion

        /// Joins the two.
        package init(_ name: ObjectName, version: KeyVersion) { (self.name, self.version) = (name, version) }
    }

    /// A put or a delete, which replaces all siblings.
    package struct Write: Hashable, Sendable {
        package let name: ObjectName
        /// Nil for a delete.
        package let value: ByteBuffer?
        package let metadata: VersionMetadata
        /// Nil for as long as the bucket says.
        package let timeToLiveMilliseconds: UInt64?

        /// Joins the parts.
        package init(
            _ name: ObjectName, value: ByteBuffer?, metadata: VersionMetadata = .none,
            timeToLiveMilliseconds: UInt64? = nil
        ) {
            (self.name, self.value, self.metadata) = (name, value, metadata)
            self.timeToLiveMilliseconds = timeToLiveMilliseconds
        }
    }

    package let reads: [Read]
    package let writes: [Write]

    /// Joins the two.
    package init(reads: [Read], writes: [Write]) { (self.reads, self.writes) = (reads, writes) }

    /// Its keys; one that is read and written comes twice.
    package var names: [ObjectName] { self.reads.map(\.name) + self.writes.map(\.name) }

    /// About how many bytes it holds.
    package var bytes: Int {
        var bytes = 0
        for name in self.names { bytes += name.bucket.readableBytes + name.key.readableBytes }
        for read in self.reads { bytes += read.version.context.entries.count * MemoryLayout<Dot>.stride }
        for write in self.writes { bytes += (write.value?.readableBytes ?? 0) + write.metadata.encodedBytesMax }
        return bytes
    }

    /// The gets, puts and deletes that it stands for in permissions and in the audit log.
    package var parts: [ClientRequest] {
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
