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
