extension PutRequest {
    /// The TTL of a value that never expires, regardless of the bucket's default. Before format 13, a node stores it as
    /// an ordinary TTL.
    package static var forever: UInt64 { .max }

    /// Whether the put specifies a finite TTL.
    var hasTimeToLive: Bool { (self.timeToLiveMilliseconds ?? Self.forever) != Self.forever }
}
