import GyreBase
import GyreCausality
import GyreMessages
import GyreNode
import GyreStorage
import NIOCore
import Testing

/// An owner's record of a strict key is damaged while it has a hint of that key for the only other owner. That owner cannot store the
/// hint without a verification, which needs the damaged record.
@Suite struct DamageWithHintsTests {
    enum Damage: CaseIterable {
        case gap
        case corruptRecord
    }

    @Test(arguments: Damage.allCases)
    func aHintThatItsTargetCannotVerifyDoesNotBlockTheRecovery(damage: Damage) throws {
        let key = try StrictKey(count: 2)
        let cluster = key.cluster
        let tag = StorageTag(rawValue: 0)
        key.put("first", at: 0)
        #expect(key.replace(by: "second", at: 0).isStored)
        cluster.advance(.milliseconds(100))

        let record = key.record("third", under: key.ballot(500), over: try #require(key.record(at: 0)))
        key.copy(record, to: 0)
        #expect(key.storedEverywhere == [["third"], ["second"]])
        // After the restart, the ceiling of ballots counts as a promise above the hint's ballot.
        try cluster.restart(1)

        switch damage {
        case .gap:
            var gaps = GapDocument()
            gaps.leaves = [GapDocument.Leaf(token: key.name.token, sum: nil)]
            cluster.nodes[0].disk.loseRecords()
            _ = cluster.nodes[0].disk.answer(.keep(tag, document: .gaps, gaps.body))
        case .corruptRecord: cluster.nodes[0].disk.corrupt(key.name)
        }
        let hint = HintRequest.keep(target: cluster.ids[1], key.name, record: record, at: cluster.now.wall)
        _ = cluster.nodes[0].disk.answer(.hint(tag, hint))
        try cluster.restart(0)
        cluster.advance(.seconds(30))

        #expect(values(key.get(at: 1)) == ["third"])
        #expect(key.storedEverywhere == [["third"], ["third"]])
        #expect(cluster.nodes[0].disk.hint(key.name, for: cluster.ids[1]) == nil)
    }
}
