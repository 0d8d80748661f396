import GyreBase
import GyreMessages
import NIOCore

/// Writes whose clients have their answer, and what writes keep in memory. Sums kept by hand; `Node.checkInvariants` recounts them.
struct WriteLoad {
    /// Writes that were answered and still wait for replicas, and the bytes of their records.
    var answered = 0
    var answeredBytes = 0
    /// Of those, the ones that the own disk has not answered, and the bytes of their values.
    var silent = 0
    var silentBytes = 0
    /// Bytes of records of other coordinators that wait for the disk.
    var recordBytes = 0
}

extension Node {
    /// Recounts the sums that are kept by hand; returns what is wrong, or nil. For the simulator, after each step.
    package mutating func checkInvariants() -> String? {
        var sums = WriteLoad()
        self.puts.visit { put in
            guard put.machine.isAnswered else { return }
            sums.answered += 1
            if let stored = put.stored {
                sums.answeredBytes += stored.record.readableBytes
            } else {
                sums.silent += 1
                sums.silentBytes += put.request.valueBytes
            }
        }
        var (merges, tables, users, rings) = (0, 0, 0, 0)
        self.diskWork.visit { work in
            switch work {
            case .merge(_, _, _, let bytes), .hint(.kept(_, _, _, let bytes)): sums.recordBytes += bytes
            case .served(.merge): merges += 1
            case .buckets: tables += 1
            case .access: users += 1
            case .ring(.kept): rings += 1
            default: break
            }
        }
        let pairs = [
            ("answered writes", self.writes.answered, sums.answered),
            ("bytes of answered writes", self.writes.answeredBytes, sums.answeredBytes),
            ("silent writes", self.writes.silent, sums.silent),
            ("bytes of silent writes", self.writes.silentBytes, sums.silentBytes),
            ("bytes of records for the disk", self.writes.recordBytes, sums.recordBytes),
            ("merges for other exchanges", self.healing.mergesServed, merges),
            ("bucket tables for the disk", self.buckets.keepsInFlight, tables),
            ("tables of users for the disk", self.access.spread.keepsInFlight, users),
            ("rings for the disk", self.ringChange.keepsInFlight, rings),
            (
                "writes that wait for transactions", self.transactions.writesWaiting,
                self.transactions.parts.values.reduce(0) { $0 + $1.writes.count }
            ),
            (
                "prepared keys", self.transactions.prepared.count,
                self.transactions.parts.values.reduce(0) { $0 + $1.records.count }
            ),
            ("held objects by request", self.locks.tags.count, self.locks.count),
        ]
        return pairs.first { $0.1 != $0.2 }.map { "\($0.0) are \($0.2), and \($0.1) were counted" }
    }
}
