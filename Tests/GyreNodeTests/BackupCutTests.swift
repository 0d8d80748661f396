import GyreBase
import GyreCausality
import GyreMessages
import GyreNode
import GyreRing
import GyreStorage
import NIOCore
import Testing

extension TestCluster {
    /// Asks a node for a cut, and returns its report if that comes at once.
    @discardableResult
    fileprivate func takeCut(at index: Int = 0, excluded: [NodeID] = []) -> CutReport? {
        self.ask(index, .admin(.cut(.take(limitMilliseconds: 50, excluded: excluded))))
        return self.report(at: index)
    }

    /// The last report of a node.
    fileprivate func report(at index: Int = 0) -> CutReport? {
        if case .cut(.report(let report))? = self.nodes[index].answers.last?.1 { report } else { nil }
    }

    @discardableResult
    fileprivate func ask(_ question: ViewQuestion, of view: CutReport.View) -> CutResponse? {
        let request = ClientRequest.admin(.relay(view.node, .cut(.view(view.number, question))))
        return if case .cut(let response)? = self.ask(0, request) { response } else { nil }
    }

    fileprivate func loseReleases() {
        self.loses = { if case .cut(_, .release) = $0 { true } else { false } }
    }

    fileprivate var viewCounts: [Int] { self.nodes.map { $0.node.openViewCount } }
    fileprivate var holds: [Bool] { self.nodes.map { $0.node.isHoldingForCut } }
}

@Suite("Consistent cuts for backups")
struct BackupCutTests {
    private func isStored(_ response: ClientResponse?) -> Bool { if case .stored? = response { true } else { false } }

    @Test(arguments: [1, 2, 3, 6])
    func viewsAndTreesKeepTheMomentOfTheCut(count: Int) throws {
        let quorum = min(count, 2)
        let cluster = try TestCluster(count: count, replicas: min(count, 3), reads: quorum, writes: quorum)
        let name = try cluster.name("k")
        cluster.ask(0, try cluster.put("before", "k", seen: .overwrite))
        let partition = UInt32(name.token.rawValue >> 60)
        let earlier = try #require(cluster.takeCut())
        let earlierView = try #require(earlier.views.first { earlier.owners[Int(partition)].contains($0.node) })
        let tree = cluster.ask(.compare(partition: partition, .leaves(mask: .max)), of: earlierView)
        for view in earlier.views { cluster.ask(.close, of: view) }
        let report = try #require(cluster.takeCut())
        #expect(report.outcome == .taken && report.absent.isEmpty && report.views.map(\.node) == cluster.ids)
        #expect(Int(report.leastWrites) == quorum)
        #expect(self.isStored(cluster.ask(0, try cluster.put("after", "k", seen: .overwrite))))

        for view in report.views where report.owners[Int(partition)].contains(view.node) {
            guard
                case .compared(.records(let records), _)? = cluster.ask(
                    .compare(partition: partition, .records([name])), of: view),
                case .compared(let leaves, _)? = cluster.ask(
                    .compare(partition: partition, .leaves(mask: .max)), of: view)
            else {
                Issue.record("the view of \(view.node) does not answer")
                continue
            }
            #expect(values(.found(record: records[0].record)) == ["before"])
            #expect(tree == .compared(leaves, isDamaged: false))
        }
        for view in report.views { cluster.ask(.close, of: view) }
        #expect(cluster.viewCounts.allSatisfy { $0 == 0 })
    }

    @Test func writesResumeWithin50MillisecondsIfTheCoordinatorDies() throws {
        let cluster = try TestCluster(count: 3)
        cluster.loseReleases()
        cluster.takeCut()
        cluster.silent = [cluster.ids[0]]
        #expect(cluster.holds == [false, true, true])
        #expect(cluster.ask(1, try cluster.put("v", "k", seen: .overwrite)) == nil)
        cluster.advance(.milliseconds(30))
        #expect(cluster.latestAnswer(1) == nil)
        cluster.advance(.milliseconds(20))
        #expect(self.isStored(cluster.latestAnswer(1)))
        cluster.advance(.seconds(10))
        #expect(cluster.viewCounts[1...] == [0, 0])
    }

    @Test func readsContinueWhileWritesAreHeld() throws {
        let cluster = try TestCluster(count: 3)
        cluster.ask(0, try cluster.put("v", "k", seen: .overwrite))
        cluster.loseReleases()
        cluster.takeCut()
        #expect(cluster.holds[1])
        #expect(values(cluster.ask(1, .get(GetRequest(name: try cluster.name("k"))))) == ["v"])
    }

    @Test func aNodeThatResumedEarlyFailsTheAttempt() throws {
        let cluster = try TestCluster(count: 3)
        cluster.nodes[2].diskStuck = true
        cluster.takeCut()
        cluster.advance(.milliseconds(40))
        #expect(cluster.holds == [false, false, false])
        cluster.nodes[2].diskStuck = false
        cluster.flush(2)
        #expect(cluster.report()?.outcome == .late)
        #expect(cluster.report()?.pauseMicroseconds == 40_000)
        #expect(cluster.viewCounts == [0, 0, 0])
    }

    @Test func aLateNodeIsNamedAndCanBeExcluded() throws {
        let cluster = try TestCluster(count: 3)
        cluster.nodes[2].diskStuck = true
        cluster.takeCut()
        cluster.advance(.milliseconds(50))
        #expect(cluster.report()?.late == [cluster.ids[2]])
        let report = cluster.takeCut(excluded: [cluster.ids[2]])
        #expect(report?.outcome == .taken && report?.absent == [cluster.ids[2]])
    }

    @Test func aSilentNodePausesNoWrite() throws {
        let cluster = try TestCluster(count: 3)
        cluster.silent = [cluster.ids[2]]
        cluster.takeCut()
        for _ in 0..<200 {
            #expect(!cluster.holds.contains(true))
            cluster.advance(.milliseconds(10))
        }
        let report = try #require(cluster.report())
        #expect(report.outcome == .taken && report.absent == [cluster.ids[2]] && report.pauseMicroseconds == 0)
    }

    @Test func aRebuildingNodeIsAbsent() throws {
        let cluster = try TestCluster(count: 3, rebuilding: 2)
        #expect(cluster.takeCut()?.absent == [cluster.ids[2]])
    }

    @Test func viewsCloseAfterAnIdleMinute() throws {
        let cluster = try TestCluster(count: 1, replicas: 1, reads: 1, writes: 1)
        let view = try #require(cluster.takeCut()?.views.first)
        for _ in 0..<2 {
            #expect(cluster.ask(.keepOpen, of: view) == .open)
            cluster.advance(.seconds(59))
        }
        #expect(cluster.viewCounts == [1])
        cluster.advance(.seconds(1))
        #expect(cluster.viewCounts == [0])
        #expect(cluster.ask(.storedPartitions, of: view) == .closed)
    }

    @Test func aViewClosesBeforeTheDiskIsFull() throws {
        let cluster = try TestCluster(count: 1, replicas: 1, reads: 1, writes: 1)
        func setFree(mebibytes: UInt64) {
            cluster.deliver(0, .room(DiskRoom(freeBytes: mebibytes << 20, sizeBytes: 100 << 30)))
            cluster.advance(.milliseconds(10))
        }
        // The reserve is 328 MiB.
        setFree(mebibytes: 10_000)
        cluster.takeCut()
        setFree(mebibytes: 660)
        #expect(cluster.viewCounts == [1])
        setFree(mebibytes: 650)
        #expect(cluster.viewCounts == [0])
        // A disk that is already full can be backed up.
        setFree(mebibytes: 320)
        cluster.takeCut()
        setFree(mebibytes: 300)
        #expect(cluster.viewCounts == [1])
        setFree(mebibytes: 230)
        #expect(cluster.viewCounts == [0])
    }

    @Test func aCorruptRecordIsReportedAndHealed() throws {
        let cluster = try TestCluster(count: 3)
        let name = try cluster.name("k")
        cluster.ask(0, try cluster.put("v", "k", seen: .overwrite))
        cluster.nodes[1].disk.corrupt(name)
        let view = try #require(cluster.takeCut()?.views[1])
        let missing = ExchangeAnswer.records([NamedRecord(name: name, record: ByteBuffer())])
        #expect(cluster.ask(.compare(partition: 0, .records([name])), of: view) == .compared(missing, isDamaged: true))
        #expect(cluster.nodes[1].disk.siblings(name) != nil)
    }

    @Test(arguments: [1, 3])
    func aViewWithAnUnreadableBlockIsUsedOnlyIfNoBackupIsPossibleWithoutIt(count: Int) throws {
        let cluster = try TestCluster(count: count, replicas: count, reads: 1, writes: 1)
        let view = try #require(cluster.takeCut()?.views.first)
        cluster.nodes[0].diskStuck = true
        cluster.ask(.compare(partition: 0, .records([])), of: view)
        var page = ViewPage()
        page.hasLostBlocks = true
        let request = cluster.nodes[0].pending.removeLast()
        cluster.deliver(0, .storage(StorageReply(tag: request.tag, outcome: .viewed(.page(page)))))
        #expect(cluster.latestAnswer(0) == .cut(count == 3 ? .closed : .compared(.records([]), isDamaged: true)))
    }

    @Test func holdsDoNotOverlapAndViewsAreLimited() throws {
        let cluster = try TestCluster(count: 3)
        cluster.loseReleases()
        cluster.takeCut()
        cluster.loses = { _ in false }
        #expect(cluster.takeCut(at: 1)?.outcome == .busy)
        cluster.advance(.seconds(3))
        let outcomes = (0..<9).map { cluster.takeCut(at: $0 % 3)?.outcome }
        #expect(outcomes.dropLast().allSatisfy { $0 == .taken })
        #expect(outcomes[8] == .busy)
    }

    @Test func aNodeWithAnotherRingRefuses() throws {
        let cluster = try TestCluster(count: 3)
        let other = CutMessage.RingStamp(version: 2, hash: cluster.nodes[1].node.ring.hash)
        cluster.deliver(1, .peer(cluster.ids[0], .cut(attempt: 1, .hold(other, limitMilliseconds: 50))))
        #expect(cluster.sent.last?.message == .cut(attempt: 1, .refused(.ringChanging)))
        #expect(cluster.viewCounts == [0, 0, 0])
    }

    @Test func aRepeatedHoldAfterARestartDoesNotReviveAView() throws {
        let cluster = try TestCluster(count: 3)
        let view = try #require(cluster.takeCut()?.views[1])
        let messages = cluster.sent.filter { if case .cut = $0.message { $0.to == view.node } else { false } }
        try cluster.restart(1)
        for sent in messages { cluster.deliver(1, .peer(sent.from, sent.message)) }
        #expect(cluster.ask(.keepOpen, of: view) == .closed)
    }

    @Test func aStoppingNodeResumesAtOnce() throws {
        let cluster = try TestCluster(count: 3)
        cluster.loseReleases()
        cluster.takeCut()
        cluster.ask(1, try cluster.put("v", "k", seen: .overwrite))
        cluster.deliver(1, .drain)
        #expect(self.isStored(cluster.latestAnswer(1)))
        #expect(cluster.viewCounts[1] == 0)
    }

    @Test func theReportHasTheSmallestWOfAnyBucket() throws {
        let cluster = try TestCluster(count: 3)
        cluster.ask(1, .admin(.bucketSet(try BucketName(ByteBuffer(string: "cache")), [.writes(.one)])))
        #expect(cluster.takeCut()?.leastWrites == 1)
    }

    @Test func invalidQuestionsDoNotTrap() throws {
        let cluster = try TestCluster(count: 1, replicas: 1, reads: 1, writes: 1)
        let view = try #require(cluster.takeCut()?.views.first)
        let reversed = ExchangeQuestion.keys(first: Token(rawValue: 2), last: Token(rawValue: 1), after: nil)
        let empty = CutResponse.compared(.keys([], isComplete: true), isDamaged: false)
        #expect(cluster.ask(.compare(partition: 0, reversed), of: view) == empty)
        #expect(cluster.ask(.hints(partition: 16, target: view.node, after: nil), of: view) == nil)
        #expect(cluster.ask(.compare(partition: 0, .merge([])), of: view) == nil)
    }
}
