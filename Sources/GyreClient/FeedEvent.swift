package import GyreBase
package import GyreCausality
public import NIOCore

/// What the change feed says. Pure value; safe from any thread.
public struct FeedEvent: Sendable {
    /// What has happened.
    public enum Kind: Sendable {
        /// A key was written or deleted.
        case changed(KeyChange)
        /// Changes are lost to this reader. It has to list the keys again; the feed goes on from before that listing.
        case listAnew
        /// Nothing. Comes first, and then every few seconds. The changes of the nodes that it `waitsFor` come when these are back.
        case position(waitsFor: [String])
    }

    /// What has happened.
    public let kind: Kind
    /// A reader that has dealt with this event goes on from here. It may get some events again.
    public let token: String
}

/// The present state of a key that has changed. Pure value; safe from any thread.
public struct KeyChange: Sendable {
    package let name: ObjectName
    /// What a get has shown, and the time by which its expiries are judged, in milliseconds since 1970.
    package let shown: Siblings
    package let readAt: UInt64
    /// Whether it is a list or another collection of more than 32 MiB, which comes without its elements.
    public let isLongList: Bool

    /// Its bucket.
    public var bucket: String { String(buffer: self.name.bucket) }
    /// The key, which need not be text.
    public var key: ByteBuffer { self.name.key }
    /// Whether it has no value.
    public var isDeleted: Bool { self.shown.versions.isEmpty && !self.isLongList }
    /// What `GyreClient.get` returns for it.
    public var state: GetResult { GetResult(shown: self.shown, of: self.name) }
    /// Its members, if it is a collection.
    public var collection: StoredCollection? { StoredCollection(shown: self.shown, at: self.readAt) }
}
