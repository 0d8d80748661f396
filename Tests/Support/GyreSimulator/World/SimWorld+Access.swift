import GyreBase
import GyreCausality
import GyreMessages
import GyreNode
import GyreStorage
import NIOCore

/// A permission or secret that is granted only once in a run. If it reappears after its revocation, that is a bug.
struct SimRight: Hashable {
    enum Kind: Hashable {
        case reading(BucketName)
        case secret(StoredSecret)
    }

    let user: UserName
    let kind: Kind
    /// The index of the client operation that grants it.
    let operation: Int
}

/// The changes that operators have made to users in a run.
struct SimUsers {
    /// A permission that a node has cached for a user, for the injected bug `rememberRights`.
    struct Memory: Hashable {
        let node: Int
        let user: UserName
        let need: AccessNeed
    }

    /// A separate random stream for the operators' actions.
    var random: SeededRandom
    /// All rights that operators have tried to grant, regardless of the outcome.
    var given: [SimRight] = []
    /// The rights whose revocation was acknowledged.
    var taken: [SimRight] = []
    /// The merge of all acknowledged changes, by name.
    var acknowledged: [AccessName: AccessRecord] = [:]
    var remembered: Set<Memory> = []

    init(random: SeededRandom) { self.random = random }
}

/// Users and permissions. Operators change them through any node, and clients send requests as these users.
extension SimWorld {
    /// The number of users, excluding the administrator.
    private static let userCount = 3

    private static func user(_ text: String) -> UserName {
        do { return try UserName(text) } catch { preconditionFailure("\(text) is a name") }
    }

    private static func bucket(_ text: String) -> BucketName {
        do { return try BucketName(ByteBuffer(string: text)) } catch { preconditionFailure("\(text) is a name") }
    }

    /// The user that a client acts as. Nil means unrestricted access.
    func user(of client: Int) -> UserName? {
        self.plan.managesUsers ? Self.user("u\(client % Self.userCount)") : nil
    }

    /// In runs that manage users, makes one operation in six an access change by an operator.
    func drawAccess(_ client: Int) -> ClientOperation? {
        guard self.plan.managesUsers, self.users.random.chance(1, in: 6) else { return nil }
        var takes: [SimRight] = []
        let request = self.drawAccessRequest(&takes)
        let node = Int(self.users.random.below(UInt64(self.plan.machineCount)))
        return ClientOperation(
            client: client, kind: .access, key: 0, request: .admin(.access(request)), node: node, takes: takes)
    }

    private func drawAccessRequest(_ takes: inout [SimRight]) -> AccessRequest {
        let user = Self.user("u\(self.users.random.below(UInt64(Self.userCount)))")
        switch self.users.random.below(12) {
        case 0:
            let admin = Self.user("admin")
            let changes: [UserChange] = [.addSecret(self.newSecret(of: admin)), .grant(Grant(.all, on: .all))]
            return .change(admin, changes, mustBeNew: true)
        case 1: return .setMode(self.users.random.chance(1, in: 4) ? .audit : .on)
        case 2, 3:
            return .change(user, [.grant(self.objects), .grant(self.newGrant(to: user))], mustBeNew: true)
        case 4, 5: return .change(user, [.grant(self.newGrant(to: user))], mustBeNew: false)
        case 6: return .change(user, [.grant(self.objects)], mustBeNew: false)
        case 7:
            let secret = self.newSecret(of: user)
            guard self.users.random.chance(1, in: 2) else {
                return .change(user, [.addSecret(secret)], mustBeNew: false)
            }
            takes = self.settledRights(of: user).filter { if case .secret = $0.kind { true } else { false } }
            return .change(user, [.replaceSecrets(secret)], mustBeNew: false)
        case 8:
            return .change(user, [self.users.random.chance(1, in: 3) ? .disable : .enable], mustBeNew: false)
        case 9 where self.users.random.chance(1, in: 4):
            takes = self.settledRights(of: user)
            return .change(user, [.remove], mustBeNew: false)
        default:
            let rights = self.settledRights(of: user).filter { if case .reading = $0.kind { true } else { false } }
            guard !rights.isEmpty else { return .change(user, [.revoke(self.objects)], mustBeNew: false) }
            let right = rights[Int(self.users.random.below(UInt64(rights.count)))]
            guard case .reading(let bucket) = right.kind else { return .users }
            takes = [right]
            return .change(user, [.revoke(Grant(.read, on: .bucket(bucket)))], mustBeNew: false)
        }
    }

    /// The grant that clients need for the shared objects.
    private var objects: Grant { Grant([.read, .write], on: .bucket(Self.bucket(self.plan.bucket))) }

    private func newGrant(to user: UserName) -> Grant {
        let bucket = Self.bucket("right\(self.users.given.count)")
        self.users.given.append(SimRight(user: user, kind: .reading(bucket), operation: self.operations.count))
        return Grant(.read, on: .bucket(bucket))
    }

    private func newSecret(of user: UserName) -> StoredSecret {
        var hash = ByteBuffer(repeating: 0, count: StoredSecret.hashBytes - 8)
        hash.writeInteger(UInt64(self.users.given.count))
        self.users.given.append(SimRight(user: user, kind: .secret(.digest(hash)), operation: self.operations.count))
        return .digest(hash)
    }

    /// The rights granted to a user by finished operations, which no node can still be applying.
    private func settledRights(of user: UserName) -> [SimRight] {
        self.users.given.filter {
            $0.user == user && $0.operation < self.operations.count && self.operations[$0.operation].isOver
        }
    }

    // MARK: - Authorization in the shell

    /// Returns the reason that a node denies a request, or nil if it is allowed. As in the server, the connection
    /// checks this before the request reaches the node.
    func refusal(of operation: ClientOperation, at index: Int) -> Failure? {
        guard let user = operation.user else { return nil }
        return self.denial(of: operation.request.accessNeed, to: user, at: index).map { .denied($0) }
    }

    private func denial(of need: AccessNeed, to user: UserName, at index: Int) -> String? {
        let memory = SimUsers.Memory(node: index, user: user, need: need)
        if self.users.remembered.contains(memory) { return nil }
        switch self.nodes[index].incarnation?.node.accessTable.decision(for: user, need) {
        case .denied(let reason):
            self.mark(.requestDenied)
            return reason
        case .allowed, .allowedButWouldBeDenied, nil:
            if self.options.plantedBug == .rememberRights { self.users.remembered.insert(memory) }
            return nil
        }
    }

    // MARK: - INV 18

    /// Checks an acknowledged access change: the acknowledging node must have it on disk.
    func acknowledgeAccess(_ number: Int, from index: Int) throws(Violation) {
        guard case .admin(.access(let request)) = self.operations[number].request,
            let table = self.nodes[index].incarnation?.node.accessTable
        else { return }
        let me = self.nodes[index].id
        var localRecords: [AccessRecord] = []
        switch request {
        case .mode, .users, .user: return
        case .setMode: if let record = table.modeRecord, record.node == me { localRecords = [.mode(record)] }
        case .change(let name, _, _):
            // Check only local changes, because those from other nodes take effect before they are on this disk.
            for version in table[name]?.versions ?? [] where version.dot.node.writer(among: [me]) == me {
                localRecords.append(.user(UserRecord(name: name, version: version)))
            }
        }
        let durable = try self.durableAccess(index)
        for record in localRecords {
            guard durable.covers(record) else {
                throw Violation(
                    "INV 18", "node \(index) acknowledged a change to \(record.name) that is not on its disk")
            }
            let known = self.users.acknowledged[record.name] ?? record
            self.users.acknowledged[record.name] = known.merged(with: record)
        }
        self.users.taken.append(contentsOf: self.operations[number].takes)
        if !self.operations[number].takes.isEmpty { self.mark(.rightTaken) }
        // Act as if every user had tried every granted permission on this node, so that the injected bug caches them.
        for right in self.users.given where self.options.plantedBug == .rememberRights {
            guard case .reading(let bucket) = right.kind else { continue }
            _ = self.denial(of: .bucket(.read, bucket.bytes), to: right.user, at: index)
        }
    }

    private func durableAccess(_ index: Int) throws(Violation) -> AccessTable {
        do { return try AccessTable(document: self.nodes[index].disk.recovered.access) } catch {
            throw Violation("INV 18", "disk of node \(index): \(error)")
        }
    }

    /// INV 18: all nodes agree on the users and have them on disk, and no revoked right is in effect on any node.
    func convergeAccess() throws(Violation) {
        try self.poll(until: self.queue.now.advanced(by: Self.bucketAgreementMost), isDone: { self.accessIsEqual })
        try self.run(until: self.queue.now.advanced(by: .seconds(1)))
        guard self.accessIsEqual, let table = self.witness?.incarnation?.node.accessTable else {
            throw Violation("INV 18", "the nodes do not agree on the users")
        }
        for index in self.members.map(\.index) where try self.durableAccess(index).hash != table.hash {
            throw Violation("INV 18", "the users on the disk of node \(index) differ from those in its memory")
        }
        for (name, record) in self.users.acknowledged.sorted(by: { $0.key < $1.key }) where !table.covers(record) {
            throw Violation("INV 18", "an acknowledged change to \(name) is lost")
        }
        for right in self.users.taken {
            let rights = table.rights(of: right.user)
            switch right.kind {
            case .secret(let secret):
                guard !(rights?.secrets.contains(secret) ?? false) else {
                    throw Violation("INV 18", "a revoked secret of \(right.user) is accepted again")
                }
            case .reading(let bucket):
                let isDenied = self.members.allSatisfy { machine in
                    table.mode != .on
                        || self.denial(of: .bucket(.read, bucket.bytes), to: right.user, at: machine.index) != nil
                }
                guard isDenied, !(rights?.allows(.read, on: bucket.bytes) ?? false) else {
                    throw Violation(
                        "INV 18",
                        "\(right.user) can read \(String(buffer: bucket.bytes)), although that permission was revoked")
                }
            }
        }
        self.hash.record(table.hash)
    }

    /// Handles the permanent loss of a node's disk. Access changes that no other disk has are no longer required to
    /// survive. A node that leaves gracefully must have passed them on.
    func loseAccess(of index: Int, hasLeft: Bool) throws(Violation) {
        guard self.plan.managesUsers else { return }
        var others: [AccessTable] = []
        for other in self.members where other.index != index { others.append(try self.durableAccess(other.index)) }
        for record in try self.durableAccess(index).records where !others.contains(where: { $0.covers(record) }) {
            if hasLeft {
                throw Violation("INV 18", "node \(index) left with the only copy of a change to \(record.name)")
            }
            self.users.acknowledged[record.name] = nil
            if case .user(let user) = record { self.users.taken.removeAll { $0.user == user.name } }
        }
    }

    private var accessIsEqual: Bool {
        self.members.allSatisfy { machine in
            machine.incarnation != nil
                && machine.incarnation?.node.accessTable.hash == self.witness?.incarnation?.node.accessTable.hash
        }
    }

    /// Strips the revocations from a message, so that the latest change to a user wins regardless of causality.
    func withoutTakings(_ message: AccessMessage) -> AccessMessage {
        guard case .records(let records, let wantsRest) = message else { return message }
        return .records(
            records.map { record in
                guard case .user(let user) = record else { return record }
                let plain = user.versions.map { version in
                    UserRecord(
                        name: user.name,
                        version: UserVersion(
                            taken: VersionVector(), counter: version.counter, dot: version.dot, rights: version.rights))
                }
                return .user(plain.dropFirst().reduce(plain[0]) { $0.merged(with: $1) })
            }, wantsRest: wantsRest)
    }
}

extension AccessTable {
    /// Whether the table already includes everything in `record`.
    fileprivate func covers(_ record: AccessRecord) -> Bool {
        var table = self
        return !table.merge(sorted: [record])
    }
}
