import GyreBase
import GyreClient
import GyreMembership
import GyreMessages
import GyreReports
import Testing

/// What an operator reads when the question whom a change waits for stays without an answer.
@Suite struct StatusSummaryTests {
    private static func status(ringChanging: Bool) -> ClusterStatus {
        ClusterStatus(reports: [
            NodeStatus(
                me: NodeID(rawValue: 1), cluster: "gyre", members: [], partitionCount: 64, replicas: 0, ringEpoch: 1,
                ringHash: 7, keys: 0, diskBytes: 0
            ).changing { $0.transfers.isRingChanging = ringChanging }
        ])
    }

    /// Two initial members of four are up: nobody is served, and the reason is who is down.
    @Test func aClusterThatCannotBeFoundedSaysWhomItNeeds() {
        func member(_ number: UInt64, _ state: MemberState, _ liveness: Liveness) -> MemberView {
            var record = MemberRecord(
                node: NodeID(rawValue: number), name: "n\(number)", address: PeerAddress(host: "10.0.0.1", port: 7_400),
                state: state)
            record.liveness = liveness
            return MemberView(record: record, ownedSlots: 0)
        }
        func problems(_ third: MemberState) -> [String] {
            let members = [
                member(1, .joining, .alive), member(2, .joining, .alive), member(3, third, .dead),
                member(4, .joining, .dead),
            ]
            let reports = (1...2).map { number in
                NodeStatus(
                    me: NodeID(rawValue: UInt64(number)), cluster: "gyre", members: members, partitionCount: 64,
                    replicas: 0, ringEpoch: 0, ringHash: 7, keys: 0, diskBytes: 0)
            }
            return StatusSummary(ClusterStatus(reports: reports)).problems.filter { $0.contains("formed") }
        }
        let words = "the cluster has not formed yet and cannot serve requests: more than half of its nodes must be up"
        #expect(problems(.joining) == [words + " and able to reach each other"])
        #expect(problems(.removed) == [words + ". Start n4, or run 'gyre remove' for nodes that are permanently lost"])
    }

    /// The problems of a cluster with one node.
    private func problems(_ change: (inout NodeStatus) -> Void) -> [String] {
        let record = MemberRecord(
            node: NodeID(rawValue: 1), name: "n1", address: PeerAddress(host: "10.0.0.1", port: 7_400), state: .normal)
        let report = NodeStatus(
            me: record.node, cluster: "gyre", members: [MemberView(record: record, ownedSlots: 64)],
            partitionCount: 64, replicas: 1, ringEpoch: 1, ringHash: 7, keys: 0, diskBytes: 0)
        return StatusSummary(ClusterStatus(reports: [report.changing(change)])).problems
    }

    @Test func disputedClocksAndMissedWritesAreNotHealthy() {
        let disputed = self.problems { $0.clock.disputeMilliseconds = 7_200_000 }
        #expect(disputed.map { $0.hasPrefix("n1 refuses requests that depend on the time") } == [true])
        let missed = self.problems { $0.peers.missedPartitions[$0.me] = 12 }
        #expect(missed.map { $0.hasPrefix("n1 is catching up") } == [true])
    }

    @Test(
        arguments: [
            (-30_049, ["the clock of n1 is 30.0 s behind the other nodes"]),
            (1_500, ["the clock of n1 is 1.5 s ahead of the other nodes"]), (1_000, []),
        ] as [(Int64, [String])])
    func aNodeWhoseClockIsWrongIsNamed(ahead: Int64, problems: [String]) {
        let shown = self.problems { $0.clock.aheadMilliseconds = ahead }
        #expect(shown == problems.map { $0 + ": correct it, for example with 'chronyc makestep'" })
    }

    /// Minutes from now until the certificate ends, until a renewal is due, and until the CA ends that it is due for.
    @Test(
        arguments: [
            (1_400, 1_040, nil, nil), (330, -30, nil, "the certificate of n1 expires in 5 hours"),
            (1, -9, nil, "the certificate of n1 expires in 1 minute"),
            (-1, -9, nil, "the certificate of n1 has expired"),
            (1_400, -9, 15_000, "the CA certificate of n1 expires in 10 days"),
            (-1, -9, 15_000, "the certificate of n1 has expired"),
        ] as [(Int, Int, Int?, String?)])
    func aCertificateIsNamedWhenItsRenewalIsDue(end: Int, due: Int, authority: Int?, problem: String?) {
        func time(_ minutes: Int) -> WallTime { WallTime(milliseconds: UInt64(30_000_000 + minutes) * 60_000) }
        let shown = self.problems { status in
            status.clock.clusterTime = time(0)
            status.security.certificate = NodeStatus.Certificate(
                expires: time(end), renewalDue: time(due), authorityExpires: authority.map(time), failedRenewals: 0)
        }
        #expect(shown.map { String($0.prefix { $0 != ":" }) } == (problem.map { [$0] } ?? []))
    }

    /// Nobody can free the space of deleted keys while a member is away that may hold older values.
    @Test func whatDeletedKeysWaitForIsSaid() {
        func text(tombstones: UInt64, _ liveness: Liveness) -> String? {
            let members = (UInt64(1)...2).map { number in
                var record = MemberRecord(
                    node: NodeID(rawValue: number), name: "n\(number)",
                    address: PeerAddress(host: "10.0.0.1", port: 7_400), state: .normal)
                record.note(format: .current, disk: .current)
                if number == 2 { record.liveness = liveness }
                return MemberView(record: record, ownedSlots: 64)
            }
            let report = NodeStatus(
                me: NodeID(rawValue: 1), cluster: "gyre", members: members, partitionCount: 64, replicas: 2,
                ringEpoch: 1, ringHash: 7, keys: 0, diskBytes: 0
            ).changing {
                $0.disk.tombstones = tombstones
                $0.peers.deadMilliseconds[NodeID(rawValue: 2)] = 300_000
            }
            return StatusSummary(ClusterStatus(reports: [report])).deletions
        }
        #expect(
            text(tombstones: 1_656, .dead)
                == "1656 deleted or expired records cannot be garbage-collected until n2 is back (unreachable for 5m)"
        )
        #expect(text(tombstones: 0, .dead) == nil)
    }

    private static let late = "n2 still runs 0.26.0 (format 29), so new features are not enabled yet"
    private static let hold = "Format 29 is held by n1 until you run 'gyre settings set hold-format=off'"
    private static let rollback = "You can roll back to 0.26.0 (format 29)"

    /// What each member runs and reads, what a program must read to open its disk, and whether n1 holds the format.
    @Test(
        arguments: [
            ([("0.26.0", 29, 28), ("0.26.0", 29, 28)], false, nil),
            ([("0.27.0", 30, 30), ("0.27.0", 30, 30)], false, nil),
            (
                [("0.27.0", 30, 29), ("0.26.0", 29, 28)], false,
                "\(Self.late). \(Self.rollback), but only until the last node is upgraded"
            ),
            ([("0.27.0", 30, 29), ("0.26.0", 29, 29)], true, "\(Self.late). \(Self.hold). \(Self.rollback)"),
            ([("0.27.0", 30, 29), ("0.27.0", 30, 29)], true, "\(Self.hold). \(Self.rollback)"),
            ([("0.26.0", 29, 29), ("0.26.0", 29, 29)], true, Self.hold),
            (
                [("0.27.0", 30, 30), ("0.27.0", 30, 30)], true,
                "Format 30 is held by n1 until you run 'gyre settings set hold-format=off'. "
                    + "A rollback to an older version is not possible"
            ),
            (
                [("0.27.10", 30, 30), ("0.27.9", 30, 30)], false,
                "n2 still runs 0.27.9 (format 30). You can roll back to 0.27.0 (format 30)"
            ),
            (
                [("9.1.0", 900, 900), ("9.0.0", 900, 900)], false,
                "n2 still runs 9.0.0 (format 900). A rollback to an older version is not possible"
            ),
            ([], false, nil),
        ] as [([(String, UInt16, UInt16)], Bool, String?)])
    func versionsAndTheWayBackAreShownDuringAnUpgrade(programs: [(String, UInt16, UInt16)], isHeld: Bool, text: String?)
    {
        var members = programs.enumerated().map { index, program in
            var record = MemberRecord(
                node: NodeID(rawValue: UInt64(index + 1)), name: "n\(index + 1)",
                address: PeerAddress(host: "10.0.0.1", port: 7_400), state: .normal, softwareVersion: program.0)
            record.note(format: FormatVersion(rawValue: program.1), disk: FormatVersion(rawValue: program.2))
            record.holdsFormat = isHeld && index == 0
            return MemberView(record: record, ownedSlots: 64)
        }
        members.append(
            MemberView(
                record: MemberRecord(
                    node: NodeID(rawValue: 9), name: "gone", address: PeerAddress(host: "10.0.0.1", port: 7_400),
                    state: .removed),
                ownedSlots: 0))
        let report = NodeStatus(
            me: NodeID(rawValue: 1), cluster: "gyre", members: members, partitionCount: 64, replicas: 1, ringEpoch: 1,
            ringHash: 7, keys: 0, diskBytes: 0)
        #expect(StatusSummary(ClusterStatus(reports: [report])).versions == text)
    }

    @Test func aChangeIsToldOfWithoutIt() {
        #expect(StatusSummary(Self.status(ringChanging: true)).problems == ["the ring is changing"])
        #expect(StatusSummary(Self.status(ringChanging: false)).problems == [])
    }
}
