import GyreBase
import GyreCausality
import GyreMessages
import NIOCore

extension Node: HandoffHost {
    var ringGeneration: UInt64 { self.ringChange.generation }

    func sequencesOfPuts(from client: UInt64) -> Set<UInt64> {
        var found: [Int] = []
        self.puts.indices(into: &found) { $0.id.client == client }
        return Set(found.map { self.puts[$0].id.sequence })
    }

    mutating func drawTemporaryAuthor() -> NodeID { self.authors.drawTemporary() }

    mutating func noteHintStored() { self.tombstones.noteHintStored() }

    mutating func noteCorruptHint() {
        self.counters.corruptRecords += 1
        self.changeLog.noteLoss()
    }

    mutating func mergeHint(_ record: ByteBuffer, of name: ObjectName, delivery: UInt64) {
        self.mergeRecord(record, of: name, from: .localHint(delivery: delivery))
    }

    mutating func writeNothing(to name: ObjectName, as id: RequestID) {
        let delete = DeleteRequest(id: id, name: name, seen: .blind, writes: .one)
        self.onRequest(.delete(delete), .nobody, timeout: .seconds(5))
    }
}
