import GyreBase
import GyreMessages
import GyreStorage
import NIOCore

extension SimWorld {
    /// INV 23: a power cut may undo the merge of a committed record only if the prepared entry is still on that disk.
    ///
    /// The other checks rely on this one, because they count a merged record as durable before it is synced.
    func checkLostMerges(of names: [ObjectName], at index: Int) throws(Violation) {
        guard !names.isEmpty else { return }
        self.marks[.powerCutLostMerge, default: 0] += 1
        var prepared: Set<ObjectName> = []
        for (key, value) in self.nodes[index].disk.engine.recovered.transactions {
            // Skip an unreadable entry. If one of its merges was undone, the check below reports that.
            guard let stored = try? TransactionRecord.read(key: key, value: value) else { continue }
            if case .entry(_, _, let records) = stored.record { prepared.formUnion(records.map(\.name)) }
        }
        guard let name = names.first(where: { !prepared.contains($0) }) else { return }
        throw Violation(
            "INV 23",
            "a power cut at node \(index) undid the commit of \(String(buffer: name.key)), and no prepared entry is left"
        )
    }
}
