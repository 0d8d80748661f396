import GyreBase
import GyreCausality
import GyreMembership
import GyreMessages
import GyreNode
import GyreStorage
import NIOCore
import Testing

extension TestCluster {
    /// Asks about users, and waits for an answer that takes a while.
    @discardableResult
    fileprivate func access(_ index: Int, _ request: AccessRequest) -> ClientResponse? {
        if let answer = self.ask(index, .admin(.access(request)), timeout: .seconds(20)) { return answer }
        for _ in 0..<500 {
            self.advance(.milliseconds(10))
            if let answer = self.latestAnswer(index) { return answer }
        }
        return nil
    }

    @discardableResult
    fileprivate func change(
        _ index: Int, _ name: String, _ changes: UserChange..., isNew: Bool = false
    ) throws -> ClientResponse? {
        self.access(index, .change(try UserName(name), changes, mustBeNew: isNew))
    }

    /// The grants that a node knows of a user, as text.
    fileprivate func grants(_ index: Int, _ name: String) throws -> [String]? {
        try self.nodes[index].node.accessTable.rights(of: UserName(name))?.grants.map(\.description)
    }

    fileprivate var accessHashes: Set<UInt64> { Set(self.nodes.map { $0.node.accessTable.hash }) }

    fileprivate func accessMessages(since sent: Int) -> [AccessMessage] {
        self.sent[sent...].compactMap { if case .access(let message) = $0.message { message } else { nil } }
    }
}

private func grant(_ text: String) throws -> UserChange { .grant(try #require(Grant(text: text))) }
private func revoke(_ text: String) throws -> UserChange { .revoke(try #require(Grant(text: text))) }
private let secret = StoredSecret.digest(ByteBuffer(repeating: 7, count: 32))

private func isBadRequest(_ response: ClientResponse?, _ word: String) -> Bool {
    guard case .failed(.badRequest(let reason)) = response else { return false }
    return reason.contains(word)
}

@Suite struct AccessSpreadTests {
    @Test func aUserThatOneNodeTakesIsKnownToAllWhenThatIsAnswered() throws {
        let cluster = try TestCluster(count: 5)
        guard case .access(let report) = try cluster.change(1, "ada", .addSecret(secret), grant("read:a"), isNew: true)
        else { return #expect(Bool(false)) }
        #expect(report.mode == .off)
        #expect(report.users.map(\.secretCount) == [1] && report.users.map(\.isEnabled) == [true])
        #expect(report.users.first?.grants.map(\.description) == ["read:a"])
        #expect(cluster.accessHashes.count == 1)
        for index in 0..<5 {
            #expect(try cluster.grants(index, "ada") == ["read:a"], "node \(index)")
            #expect(cluster.access(index, .users) == .access(report))
            #expect(cluster.access(index, .user(try UserName("ada"))) == .access(report))
            #expect(cluster.nodes[index].events.contains(.user(try UserName("ada"), isEnabled: true)))
        }
        #expect(cluster.access(0, .user(try UserName("bob"))) == .access(AccessReport(mode: .off, users: [])))
    }

    @Test func rulesReachAllNodesAndDetectAConcurrentChange() throws {
        let cluster = try TestCluster(count: 3)
        let rules = UserRules(commands: ["-del"])
        try cluster.change(0, "ada", grant("read:redis"), isNew: true)
        try cluster.change(0, "ada", .setRules(rules, was: UserRules()))
        for node in cluster.nodes { #expect(try node.node.accessTable.rights(of: UserName("ada"))?.rules == rules) }
        #expect(
            isBadRequest(try cluster.change(1, "ada", .setRules(UserRules(), was: UserRules())), "changed concurrently")
        )
    }

    @Test func aMemberThatIsDownDoesNotDelayTheFirstUser() throws {
        let cluster = try TestCluster(count: 3)
        cluster.disconnect([2])
        cluster.advance(.seconds(30))
        guard case .access = try cluster.change(0, "ada", .enable, isNew: true) else { return #expect(Bool(false)) }
    }

    @Test func withoutAMajorityUsersCanBeChangedButNotAdded() throws {
        let cluster = try TestCluster(count: 3)
        try cluster.change(0, "ada", .enable, isNew: true)
        cluster.disconnect([1, 2])
        #expect(try cluster.change(0, "bob", .enable, isNew: true) == .failed(.unavailable(needed: 2, got: 1)))
        #expect(try cluster.grants(0, "bob") == nil)
        guard case .access = try cluster.change(0, "ada", .disable) else { return #expect(Bool(false)) }
    }

    @Test func nothingIsToldOrInForceBeforeTheOwnDiskHasIt() throws {
        let cluster = try TestCluster(count: 3)
        try cluster.change(0, "ada", grant("read:a"), isNew: true)
        cluster.nodes[0].diskStuck = true
        let sent = cluster.sent.count
        #expect(
            cluster.ask(0, .admin(.access(.change(try UserName("ada"), [try revoke("read:a")], mustBeNew: false))))
                == nil)
        cluster.advance(.seconds(15))
        #expect(cluster.accessMessages(since: sent).allSatisfy { if case .digest = $0 { true } else { false } })
        #expect(try cluster.grants(0, "ada") == ["read:a"])
        cluster.nodes[0].diskStuck = false
        cluster.flush(0)
        #expect(try cluster.grants(0, "ada") == [] && cluster.grants(2, "ada") == [])
    }

    @Test func whatWasTakenAwayOnOneSideOfAPartitionStaysAway() throws {
        let cluster = try TestCluster(count: 3)
        try cluster.change(0, "ada", grant("read,write:a"), grant("read:b"), isNew: true)
        cluster.silent = [cluster.ids[2]]
        try cluster.change(0, "ada", revoke("write:a"))
        cluster.silent = [cluster.ids[0], cluster.ids[1]]
        try cluster.change(2, "ada", grant("write:a"))
        for number in 0..<5 { try cluster.change(2, "ada", grant("read:c\(number)")) }
        try cluster.change(2, "ada", revoke("read:b"))
        cluster.silent = []
        cluster.deliver(0, .peerUp(cluster.ids[2], try TestCluster.record(2).address))
        cluster.advance(.seconds(61))
        #expect(cluster.accessHashes.count == 1)
        for index in 0..<3 { #expect(try cluster.grants(index, "ada") == ["read:a"]) }
        #expect(
            cluster.nodes.allSatisfy {
                (try? AccessTable(document: $0.disk.engine.recovered.access)) == $0.node.accessTable
            })
    }

    @Test func theLastAdministratorStaysWhileAccessIsOn() throws {
        let cluster = try TestCluster(count: 3)
        try cluster.change(0, "ada", .addSecret(secret), grant("admin:*"), isNew: true)
        cluster.access(0, .setMode(.on))
        for change in [.disable, .remove, try revoke("admin:*")] {
            #expect(isBadRequest(try cluster.change(1, "ada", change), "ada is the last administrator"))
        }
        #expect(try cluster.grants(1, "ada") == ["admin:*"])
        try cluster.change(0, "bob", .addSecret(secret), grant("admin:*"), isNew: true)
        guard case .access = try cluster.change(1, "ada", .disable) else { return #expect(Bool(false)) }
        #expect(isBadRequest(try cluster.change(2, "bob", .remove), "bob is the last administrator"))
        cluster.access(0, .setMode(.off))
        guard case .access = try cluster.change(1, "bob", .remove) else { return #expect(Bool(false)) }
    }

    @Test func aNewNodeKnowsTheModeBeforeItKnowsTheRing() throws {
        let cluster = try TestCluster(count: 3)
        try cluster.change(0, "ada", .addSecret(secret), grant("admin:*"), isNew: true)
        cluster.access(0, .setMode(.on))
        let sent = cluster.sent.count
        cluster.deliver(0, .peerUp(cluster.ids[1], try TestCluster.record(1).address))
        let told = cluster.sent[sent...].filter { $0.from == cluster.ids[0] }.map(\.message)
        let mode = try #require(
            told.firstIndex {
                if case .access(.records(let records, false)) = $0 { records.map(\.name) == [.mode] } else { false }
            })
        let ring = try #require(told.firstIndex { if case .ring = $0 { true } else { false } })
        #expect(mode < ring)
    }

    @Test func usersSurviveARestartAndADocumentThatIsNoneEndsIt() throws {
        let cluster = try TestCluster(count: 3)
        try cluster.change(0, "ada", grant("read:a"), isNew: true)
        cluster.access(1, .setMode(.audit))
        let table = cluster.nodes[0].node.accessTable
        #expect(table.mode == .audit)
        try cluster.restart(0)
        #expect(cluster.nodes[0].node.accessTable == table)
        #expect(throws: AccessDocumentError.self) {
            var recovered = RecoveredState()
            recovered.access = ByteBuffer(string: "?")
            _ = try Node(
                options: NodeOptions(quorum: try Quorum(replicas: 1, reads: 1, writes: 1), cluster: "test"),
                me: try TestCluster.record(0), seeds: [], known: [], recovered: recovered, now: cluster.now)
        }
    }

    @Test func peersThatAgreeSendHashesOnlyAndNothingWithoutUsers() throws {
        let cluster = try TestCluster(count: 3)
        cluster.advance(.seconds(60))
        #expect(cluster.accessMessages(since: 0).isEmpty)
        try cluster.change(0, "ada", .enable, isNew: true)
        let sent = cluster.sent.count
        cluster.advance(.seconds(60))
        let messages = cluster.accessMessages(since: sent)
        #expect(messages.count >= 15 && messages.count <= 21)
        #expect(messages.allSatisfy { $0 == .digest(cluster.nodes[0].node.accessTable.hash) })
    }
}

@Suite struct AccessChangeTests {
    @Test func whatIsNotPossibleIsRefusedWithTheReason() throws {
        let cluster = try TestCluster(count: 3)
        #expect(isBadRequest(try cluster.change(0, "ada", .enable), "user ada does not exist"))
        try cluster.change(0, "ada", grant("read:*"), isNew: true)
        #expect(isBadRequest(try cluster.change(0, "ada", .enable, isNew: true), "already"))
        #expect(isBadRequest(try cluster.change(0, "ada", revoke("read:a")), "revoke read:*"))
        #expect(isBadRequest(cluster.access(0, .change(try UserName("ada"), [], mustBeNew: false)), "1 to 256"))
        // All changes or none.
        #expect(isBadRequest(try cluster.change(0, "ada", grant("write:a"), revoke("read:a")), "which includes"))
        #expect(try cluster.grants(1, "ada") == ["read:*"])
        let login = AdminRequest.login(try UserName("ada"), secret: ByteBuffer(string: "s"))
        #expect(isBadRequest(cluster.ask(0, .admin(login)), "must be sent directly"))
        cluster.deliver(0, .drain)
        #expect(try cluster.change(0, "ada", .disable) == .failed(.notMember))
    }

    @Test func theModeIsOnOnlyWhereSomebodyCanSwitchItOff() throws {
        let cluster = try TestCluster(count: 3)
        #expect(isBadRequest(cluster.access(0, .setMode(.on)), "the grant admin:*"))
        try cluster.change(0, "ada", grant("admin:*"), isNew: true)
        #expect(isBadRequest(cluster.access(0, .setMode(.on)), "secret"))
        try cluster.change(0, "ada", .addSecret(secret), .disable)
        #expect(isBadRequest(cluster.access(0, .setMode(.on)), "enabled"))
        try cluster.change(0, "ada", .enable)
        #expect(cluster.access(1, .setMode(.on)) == .access(AccessReport(mode: .on, users: [])))
        #expect(cluster.nodes.allSatisfy { $0.node.accessTable.mode == .on && $0.events.contains(.accessMode(.on)) })
        cluster.access(2, .setMode(.off))
        #expect(cluster.nodes.allSatisfy { $0.node.accessTable.mode == .off })
    }

    @Test func ofTwoModesThatWereSetAtOnceTheStricterIsKept() throws {
        let cluster = try TestCluster(count: 2, replicas: 2, reads: 1, writes: 1)
        try cluster.change(0, "ada", .addSecret(secret), grant("admin:*"), isNew: true)
        cluster.access(0, .setMode(.audit))
        for (on, off) in [(0, 1), (1, 0)] {
            let record = cluster.nodes[0].node.accessTable.modeRecord
            cluster.silent = [cluster.ids[off]]
            cluster.access(on, .setMode(.on))
            cluster.silent = [cluster.ids[on]]
            cluster.access(off, .setMode(.off))
            cluster.silent = []
            cluster.advance(.seconds(30))
            #expect(
                cluster.nodes.allSatisfy { $0.node.accessTable.mode == .on },
                "set by \(on) after \(String(describing: record))")
            cluster.access(0, .setMode(.audit))
        }
    }

    @Test func aUserThatWasRemovedIsNotShownAndCanBeAddedAgain() throws {
        let cluster = try TestCluster(count: 3)
        try cluster.change(0, "ada", .addSecret(secret), grant("read:a"), isNew: true)
        let old = cluster.nodes[0].node.accessTable
        #expect(try cluster.change(1, "ada", .remove) == .access(AccessReport(mode: .off, users: [])))
        #expect(cluster.access(2, .users) == .access(AccessReport(mode: .off, users: [])))
        #expect(cluster.nodes[2].events.contains(.user(try UserName("ada"), isEnabled: false)))
        // Whoever was away does not bring it back.
        cluster.deliver(0, .peer(cluster.ids[2], .access(.records(old.records, wantsRest: false))))
        #expect(try cluster.grants(0, "ada") == nil)
        try cluster.change(2, "ada", grant("write:b"), isNew: true)
        cluster.deliver(0, .peer(cluster.ids[2], .access(.records(old.records, wantsRest: false))))
        #expect(try cluster.grants(0, "ada") == ["write:b"])
        #expect(cluster.accessHashes.count == 1)
    }

    @Test func whatChangesNothingIsNotWritten() throws {
        let cluster = try TestCluster(count: 3)
        try cluster.change(0, "ada", grant("read:a"), isNew: true)
        let hashes = cluster.accessHashes
        try cluster.change(1, "ada", grant("read:a"), .enable)
        #expect(cluster.accessHashes == hashes)
        // What takes away is, although there is nothing: a grant of it may be on its way.
        try cluster.change(1, "ada", revoke("write:b"))
        #expect(cluster.accessHashes != hashes && cluster.accessHashes.count == 1)
    }

    @Test func onlyUsersThatExistCountTowardTheLimit() throws {
        let cluster = try TestCluster(count: 1, replicas: 1, reads: 1, writes: 1)
        let other = NodeID(rawValue: 9)
        let records = try (0..<AccessTable.usersMax).map { index in
            let dot = Dot(node: other, counter: UInt64(index + 1))
            return AccessRecord.user(.new(try UserName(String(10_000 + index)), UserRights(isEnabled: true), as: dot))
        }
        cluster.deliver(0, .peer(other, .access(.records(records, wantsRest: false))))
        #expect(isBadRequest(try cluster.change(0, "new", .enable, isNew: true), "1024 users"))
        guard case .access = try cluster.change(0, "10000", .remove) else { return #expect(Bool(false)) }
        guard case .access = try cluster.change(0, "new", .enable, isNew: true) else { return #expect(Bool(false)) }
        #expect(isBadRequest(try cluster.change(0, "10000", .enable, isNew: true), "1024 users"))
    }

    @Test func changesBeyondWhatTheDiskCanTakeAreRefusedAsOverloaded() throws {
        let cluster = try TestCluster(count: 1, replicas: 1, reads: 1, writes: 1)
        try cluster.change(0, "ada", .enable, isNew: true)
        cluster.nodes[0].diskStuck = true
        let request = AccessRequest.change(try UserName("ada"), [.disable], mustBeNew: false)
        for _ in 0..<64 { #expect(cluster.ask(0, .admin(.access(request))) == nil) }
        #expect(cluster.ask(0, .admin(.access(request))) == .failed(.overloaded))
    }
}
