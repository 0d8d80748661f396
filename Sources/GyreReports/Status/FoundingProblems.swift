import GyreAdmin
import GyreMembership

extension StatusSummary {
    /// Reports what the nodes that have not yet formed or joined a cluster are waiting for. Nodes that wait for the
    /// same thing share a sentence.
    static func foundingWaits(_ rows: [Row]) -> [String] {
        let waits = rows.compactMap { row in row.awaited.map { (name: row.record.name, awaited: $0) } }
        return Dictionary(grouping: waits, by: \.awaited).map { awaited, alike in
            "\(LinkProblems.list(alike.map(\.name))) \(alike.count == 1 ? "is" : "are") waiting for \(awaited)"
        }.sorted()
    }
}

extension StatusSummary.Row {
    /// Completes the sentence "NAME is waiting for". A seed that refuses the node is reported separately.
    fileprivate var awaited: String? {
        guard let wait = self.foundingWait else { return nil }
        if wait.seeds.isEmpty, let count = wait.foundersMin {
            return "more nodes: when the only seed is a DNS name, at least \(count) nodes are needed to form the "
                + "cluster. Start them with the same --seed"
        }
        let seeds = wait.seeds.compactMap { address -> String? in
            guard let fault = self.faults.first(where: { $0.address == address }) else { return address }
            return fault.isRefusal ? nil : "\(address) (\(fault.reason))"
        }
        guard !seeds.isEmpty else { return nil }
        return seeds.count == 1
            ? "the seed \(seeds[0]) in order to form or join a cluster: start it, or correct --seed"
            : "the seeds \(LinkProblems.list(seeds)) in order to form or join a cluster: "
                + "start them, or correct --seed"
    }
}
