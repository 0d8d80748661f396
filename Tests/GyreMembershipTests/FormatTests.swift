import GyreBase
import GyreMembership
import Testing

/// New forms of records and messages wait for every member.
@Suite struct FormatTests {
    /// A version that no program reads yet; forms of it stay on disks.
    private static let future = FormatVersion(rawValue: 900)

    @Test func memberThatSaysNothingReadsWhatTheFirstProgramRead() {
        var record = makeRecord(1)
        #expect(record.format == .unversioned && record.diskFormat == .first)
        record.labels = [MemberLabel(name: "format", value: "x"), MemberLabel(name: "leased", value: "10")]
        #expect(record.format == .unversioned)
        record.note(format: Self.future, disk: Self.future)
        #expect(record.format == Self.future && record.diskFormat == Self.future && record.leased == 16)
        record.note(format: .newest, disk: .first)
        #expect(record.labels.map(\.name) == ["format", "leased"])
    }

    /// Members known from the disk of a node that starts: how far they were, whether they are up or not.
    @Test(
        arguments: [
            // Messages wait for whoever reads less, also where it is down; a member that was removed holds nobody up.
            (3, 3, 1, .alive, .normal, true, false),
            (3, 2, 1, .alive, .normal, false, false),
            (3, 2, 1, .dead, .normal, false, false),
            (3, 2, 1, .dead, .removed, true, false),
            // What stays on disks waits until nobody can go back, and does not begin while a member is down.
            (900, 900, 1, .alive, .normal, false, true),
            (900, 900, 1, .dead, .normal, false, false),
            (900, 900, 900, .alive, .normal, true, true),
            (900, 899, 1, .alive, .normal, false, false),
        ] as [(UInt16, UInt16, UInt16, Liveness, MemberState, Bool, Bool)])
    func formWaitsForEverybody(
        format: UInt16, reads: UInt16, disk: UInt16, liveness: Liveness, state: MemberState, mayWrite: Bool,
        keeps: Bool
    ) {
        var other = makeRecord(2, host: "10.0.0.2", state: state)
        other.liveness = liveness
        other.note(format: FormatVersion(rawValue: reads), disk: FormatVersion(rawValue: disk))
        var me = makeRecord(1)
        me.note(format: Self.future, disk: .first)
        var membership = Membership(me: me, seeds: [], known: [other], options: MembershipOptions(), now: .start)
        var effects: [MembershipEffect] = []
        let answer = membership.mayWrite(FormatVersion(rawValue: format), into: &effects)
        #expect(answer == mayWrite)
        #expect(effects.contains(.keepFormat(Self.future)) == keeps)
        #expect(membership.me.diskFormat == (keeps ? Self.future : .first))
    }

    /// Nodes are stopped, killed and started again with the old program or the new one, as far as their disks let them, on a network
    /// that loses and cuts, while all of them ask again and again.
    @Test(arguments: 1...12 as ClosedRange<UInt64>)
    func nobodyWritesWhatSomebodyCannotRead(seed: UInt64) {
        var random = SeededRandom(seed: seed)
        var world = MessageShuffler(count: 4, seed: seed)
        for index in 0..<4 { world.start(index, seeds: [0, 1]) }
        let hasBegun = world.run(until: .seconds(20)) { $0.allNormal }
        #expect(hasBegun != nil)
        world.lossPerMille = 100
        for _ in 0..<100 {
            world.run(for: .milliseconds(Int64(random.below(1_500))))
            let index = Int(random.below(4))
            switch random.below(8) {
            case 0, 1:
                if random.chance(1, in: 2) { world.stop(index) } else { world.kill(index) }
                // Most are upgraded, some go back.
                let isNew = random.chance(3, in: 4) || world.nodes[index].disk > .unversioned
                world.start(index, seeds: [0, 1], program: isNew ? Self.future : .unversioned)
            case 2: world.cut(index, (index + 1) % 4)
            case 3: world.cuts = []
            default:
                if world.mayWrite(index, Self.future) {
                    #expect(world.nodes.allSatisfy { $0.disk == Self.future }, "seed \(seed)")
                }
            }
        }
        world.cuts = []
        world.lossPerMille = 0
        for index in 0..<4 {
            world.stop(index)
            world.start(index, seeds: [0, 1], program: Self.future)
        }
        // Once all are upgraded and nothing is wrong, nobody waits any more.
        let isOver = world.run(until: .seconds(60)) { $0.allNormal }
        #expect(isOver != nil)
        // A node asks each time it has something to write; the first times somebody may still count as down.
        for _ in 0..<30 {
            _ = world.mayWrite(0, Self.future)
            world.run(for: .seconds(1))
        }
        for index in 0..<4 {
            let mayWrite = world.mayWrite(index, Self.future)
            #expect(mayWrite, "seed \(seed), node \(index)")
        }
    }
}

extension Membership {
    /// Adopts a format for its first use, as a node does. Returns true once the format may be written.
    mutating func mayWrite(_ format: FormatVersion, into effects: inout [MembershipEffect]) -> Bool {
        if format.staysOnDisks, self.mayLeadAdoption(of: format) { self.adopt(format, into: &effects) }
        return self.allMembersHaveAdopted(format)
    }
}
