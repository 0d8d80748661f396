/// An event of the change feed.
public struct FeedEvent: Sendable {
    /// The kinds of event.
    public enum Kind: Sendable {
        /// A key was written or deleted.
        case changed(KeyChange)
        /// The reader has missed changes and must list the keys again. The feed continues from a position before that
        /// listing.
        case listAnew
        /// Reports the position without a change. This event is sent first and then every few seconds. `waitsFor` names
        /// the unreachable nodes, whose changes are delivered when they return.
        case position(waitsFor: [String])
    }

    /// The kind of this event.
    public let kind: Kind
    /// The token from which to resume after processing this event. Some events may then be delivered again.
    public let token: String
}
