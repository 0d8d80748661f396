import GyreBase
import GyreMembership
import Testing

/// The current format is adopted only when every member can read it.
@Suite struct FormatTests {
    @Test func recordWithoutLabelsHasTheFormatsOfTheFirstRelease() {
        var record = makeRecord(1)
        #expect(record.format.rawValue == 2 && record.diskFormat.rawValue == 1)
        record.labels = [MemberLabel(name: "format", value: "x"), MemberLabel(name: "leased", value: "10")]
        #expect(record.format.rawValue == 2)
        record.note(format: .current, disk: .previous)
        #expect(record.format == .current && record.diskFormat == .previous && record.leased == 16)
    }

    @Test(arguments: [(18, false), (19, true), (29, true)] as [(UInt16, Bool)])
    func recordOfAnEarlierReleaseShowsItsClusterIDByItsDiskFormat(disk: UInt16, hasClusterID: Bool) {
        var record = makeRecord(1)
        record.note(format: .previous, disk: FormatVersion(rawValue: disk))
        #expect(record.hasClusterID == hasClusterID)
    }

    @Test func labelShowsThatANodeHasNoClusterID() {
        var record = makeRecord(1)
        record.note(format: .current, disk: .previous)
        record.hasClusterID = false
        #expect(!record.hasClusterID && record.labels.map(\.name) == ["disk", "format", "no-cluster-id"])
        record.hasClusterID = true
        #expect(record.hasClusterID && record.labels.map(\.name) == ["disk", "format"])
    }

    @Test(
        arguments: [
            (.current, .alive, .normal, false, true),
            (.current, .alive, .normal, true, false),
            (.current, .dead, .normal, false, false),
            (.previous, .alive, .normal, false, false),
            (.previous, .dead, .removed, true, true),
        ] as [(FormatVersion, Liveness, MemberState, Bool, Bool)])
    func adoptionWaitsForEveryMember(
        reads: FormatVersion, liveness: Liveness, state: MemberState, holds: Bool, adopts: Bool
    ) {
        var other = makeRecord(2, host: "10.0.0.2", state: state)
        other.liveness = liveness
        other.holdsFormat = holds
        other.note(format: reads, disk: .previous)
        var me = makeRecord(1)
        me.note(format: .current, disk: .previous)
        var membership = Membership(me: me, seeds: [], known: [other], options: MembershipOptions(), now: .start)
        var effects: [MembershipEffect] = []
        let hasAdopted = membership.tryToAdopt(into: &effects)
        #expect(hasAdopted == adopts)
        #expect(effects.contains(.keepFormat(isCurrent: true)) == adopts)
    }

    /// Nodes restart with either program, as far as their disks allow, on a network that loses messages.
    @Test(arguments: 1...12 as ClosedRange<UInt64>)
    func allNodesAdoptTheFormatAfterUpgradesAndRollbacks(seed: UInt64) {
        var random = SeededRandom(seed: seed)
        var world = MessageShuffler(count: 4, seed: seed)
        for index in 0..<4 { world.start(index, seeds: [0, 1], program: .previous) }
        let hasBegun = world.run(until: .seconds(20)) { $0.allNormal }
        #expect(hasBegun != nil)
        world.lossPerMille = 100
        for _ in 0..<100 {
            world.run(for: .milliseconds(Int64(random.below(1_500))))
            let index = Int(random.below(3))
            switch random.below(8) {
            case 0, 1:
                if random.chance(1, in: 2) { world.stop(index) } else { world.kill(index) }
                world.start(index, seeds: [0, 1], program: random.chance(3, in: 4) ? .current : .previous)
            case 2: world.cut(index, (index + 1) % 4)
            case 3: world.cuts = []
            default:
                let hasAdopted = world.tryToAdopt(index)
                #expect(!hasAdopted, "the last node still runs the previous release")
            }
        }
        world.cuts = []
        world.lossPerMille = 0
        for index in 0..<4 {
            world.stop(index)
            world.start(index, seeds: [0, 1], program: .current)
        }
        let isOver = world.run(until: .seconds(60)) { $0.allNormal }
        #expect(isOver != nil)
        for _ in 0..<30 {
            _ = world.tryToAdopt(0)
            world.run(for: .seconds(1))
        }
        #expect(world.nodes.allSatisfy { $0.disk == .current })
    }
}

extension Membership {
    /// Adopts the current format if that is allowed, as a node does. Returns whether the format is adopted.
    mutating func tryToAdopt(into effects: inout [MembershipEffect]) -> Bool {
        if self.mayLeadAdoption { self.adoptCurrentFormat(into: &effects) }
        return self.me.hasAdoptedCurrent
    }
}
