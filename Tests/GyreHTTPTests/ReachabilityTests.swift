import GyreAdmin
import GyreBase
import GyreClient
import GyreMembership
import GyreMessages
import GyreReports
import GyreRing
import Testing

/// What status says when nodes do not reach each other.
@Suite struct ReachabilityTests {
    /// One node for each letter of `zones`, `-` for no zone. Those in `dead` answer, and hold the nodes listed there for dead; with `kind`
    /// they say why. A change of the ring, a transaction and deleted keys wait for `awaited`.
    private func summary(
        _ zones: String, dead: [UInt64: [UInt64]], kind: LinkFault.Kind? = nil, awaited: UInt64? = nil,
        silences: [NodeID: ClusterStatus.Silence] = [:]
    ) -> StatusSummary {
        let reports = dead.sorted { $0.key < $1.key }.map { me, dead in
            let members = zip(UInt64(1)..., zones).map { number, zone in
                var record = MemberRecord(
                    node: NodeID(rawValue: number), name: "n\(number)",
                    address: PeerAddress(host: "10.0.0.\(number)", port: 7_400), state: .normal)
                record.zone = zone == "-" ? "" : String(zone)
                if dead.contains(number) { record.liveness = .dead }
                return MemberView(record: record, ownedSlots: 64)
            }
            return NodeStatus(
                me: NodeID(rawValue: me), cluster: "gyre", members: members, partitionCount: 64, replicas: 1,
                ringEpoch: 1, ringHash: 7, keys: 0, diskBytes: 0
            ).changing { status in
                guard let node = awaited.map(NodeID.init(rawValue:)) else { return }
                status.transactions.waits = [
                    NodeStatus.TransactionWait(transaction: 0xAB, node: node, milliseconds: 5_000)
                ]
                status.disk.tombstones = 5_000
                status.peers.deadMilliseconds[node] = 5_000
            }
        }
        var links: [NodeID: [LinkFault]] = [:]
        if let kind {
            for (me, dead) in dead {
                links[NodeID(rawValue: me)] = dead.map { LinkFault(node: $0, address: "", kind: kind, reason: "why") }
            }
        }
        let change = awaited.map {
            RingReport(state: RingState(version: 1, base: [], next: []), waitsFor: [NodeID(rawValue: $0)])
        }
        return StatusSummary(ClusterStatus(reports: reports, silences: silences), change, links: links)
    }

    @Test func zonesThatAreCutApartAndBothAnswerAreNotDown() {
        let summary = self.summary("aabb", dead: [1: [3, 4], 2: [3, 4], 3: [1, 2], 4: [1, 2]])
        #expect(summary.rows.allSatisfy { $0.state == "normal" })
        #expect(
            summary.problems == [
                "n3, n4 cannot reach n1, n2 (no response): check the network between them",
                "n1, n2 cannot reach n3, n4 (no response): check the network between them",
            ])
        #expect(summary.json.line.contains(#""cannot_reach":[{"name":"n3","address":"10.0.0.3:7400","reason":"no "#))
    }

    @Test func oneSideOfAPartitionSaysThatItMayBeOne() {
        #expect(
            self.summary("aabb", dead: [1: [3, 4], 2: [3, 4]]).problems == [
                "n1, n2 cannot reach n3, n4 (no response): they may be down, "
                    + "or still serving clients on the other side of a network partition. "
                    + "Run 'gyre status' on the machine of n3, or start them"
            ])
    }

    @Test(
        arguments: [
            // Most nodes answer, and no zone is missing.
            ("---", [1: [3], 2: [3]], .silent, "down", true), ("aab", [1: [3], 2: [3]], .absent, "down", true),
            ("abb", [1: [3], 2: [3]], .silent, "down", true), ("---", [1: [3], 2: [3]], nil, "down", true),
            // A whole zone is missing, or half of the nodes.
            ("aab", [1: [3], 2: [3]], .silent, "unreachable", false), ("---", [1: [2, 3]], nil, "unreachable", false),
            ("aabba", [1: [3, 4], 2: [3, 4], 5: [3, 4]], .silent, "unreachable", false),
            ("aabb", [1: [3, 4], 2: [3, 4]], .absent, "down", false),
            // It refuses, it answers, or another node reaches it.
            ("---", [1: [3], 2: [3]], .certificate, "unreachable", false),
            ("---", [1: [3], 2: [3]], .refused, "unreachable", false),
            ("---", [1: [3], 2: [3], 3: [1, 2]], .absent, "normal", false),
            ("---", [1: [3], 2: []], .absent, "normal", false),
        ] as [(String, [UInt64: [UInt64]], LinkFault.Kind?, String, Bool)])
    func noSentenceAdvisesToRemoveANodeThatMayRun(
        zones: String, dead: [UInt64: [UInt64]], kind: LinkFault.Kind?, state: String, isAdvised: Bool
    ) {
        let summary = self.summary(zones, dead: dead, kind: kind, awaited: 3)
        #expect(summary.rows[2].state == state)
        let advice = summary.problems.filter { $0.contains("gyre remove") || $0.contains("gyre replace") }
        #expect(advice.count == (isAdvised ? 3 : 0), "\(summary.problems)")
        #expect(summary.deletions?.contains("down for") == (state == "down"))
    }

    @Test func aNodeThatRefusesOnlyThisClientRuns() {
        let silence = ClusterStatus.Silence(reason: "its words", isRefusal: true)
        let summary = self.summary("---", dead: [1: [3], 2: [3]], silences: [NodeID(rawValue: 3): silence])
        #expect(summary.rows[2].state == "unreachable")
        #expect(summary.problems.last?.hasPrefix("n3 does not respond (its words): ") == true)
    }
}
