package import GyreBase
package import GyreMessages
import NIOCore

/// Reads from one node's snapshot (*view*) what a backup must know before it copies any partition: the records of
/// transactions, and the partitions that have objects or hints.
package struct ViewSurvey: Sendable {
    /// The node that has the view.
    package let node: NodeID
    /// The next request to send to the view, or nil when the survey is complete.
    package private(set) var question: ViewQuestion? = .transactions(after: nil)
    private(set) var transactions: [(id: TransactionID, record: TransactionRecord)] = []
    private(set) var storedPartitions: [UInt32] = []
    private(set) var hintedPartitions: [(target: NodeID, partitions: [UInt32])] = []
    private(set) var isDamaged = false

    package init(of node: NodeID) { self.node = node }

    /// Handles the answer to `question`. Returns false if it is invalid, in which case the view cannot be used.
    package mutating func take(_ response: CutResponse) -> Bool {
        switch (self.question, response) {
        case (.transactions(let after)?, .transactions(let page, let isComplete)):
            for stored in page {
                // A record that cannot be decoded makes the whole answer invalid.
                guard let read = try? TransactionRecord.read(key: stored.key, value: stored.value) else { return false }
                self.transactions.append(read)
            }
            guard isComplete || page.last != nil && page.last?.key != after else { return false }
            self.question = isComplete ? .storedPartitions : .transactions(after: page.last?.key)
        case (.storedPartitions?, .partitions(let partitions, nil, let isDamaged)):
            self.storedPartitions = partitions
            if isDamaged { self.isDamaged = true }
            self.question = .hintedPartitions(after: nil)
        case (.hintedPartitions(let after)?, .partitions(let partitions, let target, let isDamaged)):
            if isDamaged { self.isDamaged = true }
            guard let target else {
                self.question = nil
                return true
            }
            if let after, target <= after { return false }
            self.hintedPartitions.append((target, partitions))
            self.question = .hintedPartitions(after: target)
        default: return false
        }
        return true
    }
}
