import GyreBase
import GyreMessages
import GyreSimulator

/// The kinds of cluster in which pipelines are tested.
enum PipelineMode: CaseIterable {
    case strict
    case available
    /// The nodes run a version that cannot commit several keys atomically.
    case notAtomic

    func cluster(nodes: Int = 5) throws -> RedisCluster {
        switch self {
        case .strict: try RedisCluster.strict(nodes: nodes)
        case .available: try RedisCluster(nodes: nodes)
        case .notAtomic: try RedisCluster(nodes: nodes, isUpgraded: false)
        }
    }
}

extension RedisCluster {
    /// One counter of a node's status, or nil if the node does not report it.
    func statusCounter(_ counter: String, of node: Int) throws -> UInt64? {
        guard case .status(let report) = try self.ask(.admin(.status), at: node) else { return nil }
        return report.counters.first { $0.name == counter }?.value
    }
}

/// The commands of `template`, which has ` | ` between them, with two keys in place of `<a>` and `<b>`.
func pipelineCommands(_ template: String, _ first: String, _ second: String) -> [String] {
    template.replacing("<a>", with: first).replacing("<b>", with: second).split(separator: " | ").map(String.init)
}
