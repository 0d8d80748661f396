/// The commands that Redis and Gyre put in different ACL categories.
///
/// Gyre's categories cannot be changed, because that would change the rights of stored users. Stored rules name these
/// commands instead. `HELP` subcommands are left out, because they return only fixed text.
enum RedisCategories {
    /// For each category, the commands that it includes only in Redis.
    private static let onlyInRedis: [Substring: [String]] = [
        "@admin": ["cluster|replicas", "cluster|slaves"],
        "@dangerous": ["cluster|replicas", "cluster|slaves"],
        "@blocking": ["wait", "waitaof"],
    ]
    /// For each category, the commands that it includes only in Gyre.
    private static let onlyInGyre: [Substring: [String]] = ["@keyspace": ["memory|usage"]]

    /// Returns the denials that must follow `rule` so that it allows no more than in Redis.
    static func corrections(to rule: String, after earlier: [String]) -> [String] {
        let category = rule.dropFirst()
        let candidates = (rule.first == "+" ? Self.onlyInGyre[category] : Self.onlyInRedis[category]) ?? []
        return candidates.compactMap { name in
            let wasAllowed = earlier.last { CommandRules.names($0.dropFirst(), name) }?.first != "-"
            return wasAllowed == (rule.first == "-") ? "-" + name : nil
        }
    }
}
