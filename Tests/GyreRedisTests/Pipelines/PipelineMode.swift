import GyreBase
import GyreMessages
import GyreSimulator

/// The kinds of cluster in which pipelines are tested.
enum PipelineMode: CaseIterable {
    case strict
    case available
    /// Available mode after keys have lost a majority of their owners, so that they cannot be committed atomically.
    case notAtomic

    /// The number of running nodes in `cluster()`.
    var runningCount: Int { self == .notAtomic ? 1 : 5 }

    func cluster() throws -> RedisCluster {
        switch self {
        case .strict: try RedisCluster.strict(nodes: self.runningCount)
        case .available: try RedisCluster(nodes: self.runningCount)
        case .notAtomic: try RedisCluster.loneSurvivor()
        }
    }
}

extension RedisCluster {
    /// One counter of a node's status, or nil if the node does not report it.
    func statusCounter(_ counter: String, of node: Int) throws -> UInt64? {
        guard case .status(let report) = try self.ask(.admin(.status), at: node) else { return nil }
        return report.counters[counter]
    }
}

/// The commands of `template`, which has ` | ` between them, with two keys in place of `<a>` and `<b>`.
func pipelineCommands(_ template: String, _ first: String, _ second: String) -> [String] {
    template.replacing("<a>", with: first).replacing("<b>", with: second).split(separator: " | ").map(String.init)
}
