import GyreBase
import GyreClient
import GyreMembership
import GyreMessages
import GyreReports
import Testing

/// What status says about degraded nodes and missing quorums.
@Suite struct HealthStatusTests {
    /// Five nodes with N = 3. The nodes in `counters` answer, and all agree on the `faults` and on who is `dead`.
    private func summary(
        faults: [UInt64: HealthFault] = [:], dead: [UInt64] = [], answers: [UInt64: NodeStatus.Change]
    ) -> StatusSummary {
        let members = (UInt64(1)...5).map { number in
            var record = MemberRecord(
                node: NodeID(rawValue: number), name: "n\(number)",
                address: PeerAddress(host: "10.0.0.\(number)", port: 7_400), state: .normal,
                labels: faults[number].map { [MemberLabel(name: "health", value: $0.rawValue)] } ?? [])
            if dead.contains(number) { record.liveness = .dead }
            return MemberView(record: record, ownedSlots: 64)
        }
        let reports = answers.sorted { $0.key < $1.key }.map { number, change in
            NodeStatus(
                me: NodeID(rawValue: number), cluster: "gyre", members: members, partitionCount: 64, replicas: 3,
                ringEpoch: 1, ringHash: 7, keys: 9, diskBytes: 99
            ).changing(change)
        }
        return StatusSummary(ClusterStatus(reports: reports))
    }

    private func answers(_ nodes: ClosedRange<UInt64>, _ change: @escaping NodeStatus.Change = { _ in }) -> [UInt64:
        NodeStatus.Change]
    {
        Dictionary(uniqueKeysWithValues: nodes.map { ($0, change) })
    }

    @Test(arguments: HealthFault.allCases, [false, true])
    func aDegradedNodeComesFirstWhetherOrNotItAnswers(fault: HealthFault, doesAnswer: Bool) {
        let summary = self.summary(faults: [5: fault], dead: [1], answers: self.answers(2...(doesAnswer ? 5 : 4)))
        #expect(summary.problems.first == "n5 is degraded (\(fault.rawValue)): \(fault.symptom). \(fault.advice)")
        #expect(summary.problems.contains { $0.hasPrefix("n1 is down") })
        let isSilent = summary.problems.contains { $0.hasPrefix("n5 does not respond") }
        #expect(isSilent == (!doesAnswer && fault != .stalledDisk))
        #expect(summary.rows.map(\.state) == ["down", "normal", "normal", "normal", "normal"])
        #expect(summary.json.line.contains(#""health_fault":"\#(fault.rawValue)""#))
    }

    @Test func aFaultComesBeforeARecovery() {
        let problems = self.summary(faults: [1: .recovering, 2: .slowDisk], answers: self.answers(1...5)).problems
        #expect(
            problems.map { $0.prefix { $0 != ":" } } == ["n2 is degraded (slow-disk)", "n1 is degraded (recovering)"])
    }

    @Test func theLastLabelOfANodeThatIsDownIsIgnored() {
        let summary = self.summary(faults: [5: .stalledDisk], dead: [5], answers: self.answers(1...4))
        #expect(summary.problems.map { $0.prefix { $0 != ":" } } == ["n5 is down"])
    }

    @Test func figuresThatTheDiskDidNotGiveAreNotShownAsZero() {
        var answers = self.answers(1...4)
        answers[5] = {
            $0.disk.hasFigures = false
            $0.process.shedsClients = true
        }
        let summary = self.summary(faults: [5: .stalledDisk], answers: answers)
        #expect(summary.rows.map(\.keys) == [9, 9, 9, 9, nil])
        #expect(summary.rows.map(\.diskBytes) == [99, 99, 99, 99, nil])
        #expect(summary.json.line.contains(#""health_fault":null,"sheds_clients":false"#))
        #expect(summary.json.line.contains(#""health_fault":"stalled-disk","sheds_clients":true"#))
    }

    @Test(
        arguments: [(2, nil, nil), (2, .slowDisk, nil), (2, .stalledDisk, 1), (3, nil, 2)]
            as [(UInt64, HealthFault?, Int?)])
    func aMissingQuorumIsNamed(needed: UInt64, fault: HealthFault?, available: Int?) {
        let summary = self.summary(
            faults: fault.map { [2: $0] } ?? [:], dead: [3, 4, 5],
            answers: self.answers(1...2) { $0.quorums.nodesNeeded = Int(needed) })
        let expected = available.map { count in
            "too few nodes are available for a quorum (\(needed) required, \(count) available), "
                + "so requests with the default quorums fail"
        }
        #expect(summary.problems.first { $0.hasPrefix("too few") } == expected)
    }

    @Test func strictKeysAreUnavailableIfNoNodeReachesTheirMajority() {
        var answers = self.answers(1...3) { $0.quorums.partitionsWithoutMajority = 19 }
        let text =
            "some keys of strict buckets are unavailable, because a majority of the owners cannot be reached in "
            + "19 of 64 partitions"
        #expect(self.summary(dead: [4, 5], answers: answers).problems.contains(text))
        answers[2] = { _ in }
        #expect(!self.summary(dead: [4, 5], answers: answers).problems.contains { $0.hasPrefix("some keys") })
    }
}
