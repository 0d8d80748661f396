package import GyreClient
import GyreMessages

extension Bucket {
    /// The default time to live in seconds, a whole number where it is one.
    package var seconds: JSONText? {
        guard let time = self.timeToLive else { return nil }
        let (seconds, attoseconds) = time.components
        return attoseconds == 0 ? .integer(seconds) : .number(time.roundedSeconds)
    }

    private var homeFields: [(String, JSONText)] {
        self.home.map { [("home", .text($0)), ("home_moving", .bool(self.isHomeMoving))] } ?? []
    }

    /// For programs; whether it has keys only where that was asked.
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
