extension PutRequest {
    /// The TTL of a value that never expires, regardless of the bucket's default.
    public static var forever: UInt64 { .max }

    /// Whether the put specifies a finite TTL.
    var hasTimeToLive: Bool { (self.timeToLiveMilliseconds ?? Self.forever) != Self.forever }
}
