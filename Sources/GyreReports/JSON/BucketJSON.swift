package import GyreClient
import GyreMessages

extension Bucket {
    /// The default TTL in seconds. A whole number of seconds is written as an integer.
    package var seconds: JSONText? {
        guard let time = self.timeToLive else { return nil }
        let (seconds, attoseconds) = time.components
        return attoseconds == 0 ? .integer(seconds) : .number(time.roundedSeconds)
    }

    private var homeFields: [(String, JSONText)] {
        self.home.map { [("home", .text($0)), ("home_moving", .bool(self.isHomeMoving))] } ?? []
    }

    /// The bucket's JSON fields. `has_keys` is included only if `hasKeys` is not nil.
    package func fields(hasKeys: Bool?) -> [(String, JSONText)] {
        [
            ("bucket", .text(self.name)), ("n", .integer(Int64(self.replicas))), ("r", .integer(Int64(self.reads))),
            ("w", .integer(Int64(self.writes))), ("pr", .integer(Int64(self.primaryReads))),
            ("pw", .integer(Int64(self.primaryWrites))), ("conflicts", .text(self.conflicts.rawValue)),
            ("ttl_s", self.seconds ?? .null), ("sloppy", .bool(self.isSloppy)),
            ("strict", .text(self.guarantee?.word ?? "off")),
            ("strict_reason", self.guarantee?.reason.map(JSONText.text) ?? .null),
            ("own", .list(self.ownProperties.map(JSONText.text))),
            ("version", self.version.isEmpty ? .null : .text(self.version)),
        ] + self.homeFields + (hasKeys.map { [("has_keys", .bool($0))] } ?? [])
    }
}
