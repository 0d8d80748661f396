public import GyreBase
public import GyreCausality

/// A node's request to its executor to merge the versions of a collection that several regions write
/// (docs/internals/regions.md#replaying-journals).
public struct ReplayRequest: Sendable {
    /// What is done under the key's lock.
    public enum Action: Sendable {
        /// Merge another region's journal, or its tail, into the local journal.
        case merge(Siblings)
        /// Replace the siblings of the key with one version, if the key still exists.
        case joinSiblings
        /// Like `joinSiblings`, after a delete has arrived. If no member is left, the siblings are replaced with a
        /// delete marker.
        case joinSiblingsAfterDelete
    }

    public let name: ObjectName
    public let action: Action

    public init(_ name: ObjectName, _ action: Action) {
        self.name = name
        self.action = action
    }
}

/// How a `ReplayRequest` has ended.
public enum ReplayOutcome: Equatable, Sendable {
    /// The result is on a majority of the owners.
    case stored
    /// The key already contained all the writes.
    case known
    /// The journal entries depend on writes that the local key lacks. The payload is the key's context.
    case lacksWrites(VersionVector)
    /// The versions can be merged only as siblings.
    case notPossible
    /// The key could not be locked or written. A later attempt may succeed.
    case failed
}

/// The answer to a journal tail that depends on writes which the receiver does not have.
public struct JournalGap: Field, Hashable, Sendable {
    /// The index of the record in its batch.
    public let place: UInt64
    /// The writes that the receiver has.
    public let context: VersionVector

    public init(place: UInt64, context: VersionVector) {
        self.place = place
        self.context = context
    }

    public func encode(into writer: inout ByteWriter) {
        writer.write(self.place)
        self.context.encode(into: &writer)
    }

    public init(decoding reader: inout ByteReader) throws(DecodeError) {
        self.place = try reader.read()
        self.context = try VersionVector(decoding: &reader)
    }
}
