public import GyreBase
public import GyreMessages
public import NIOCore

/// The stored users cannot be decoded, although their checksum is correct.
public struct AccessDocumentError: Error, Equatable, Sendable, CustomStringConvertible {
    /// What is wrong with the bytes.
    public let reason: DecodeError

    public init(reason: DecodeError) { self.reason = reason }

    public var description: String {
        "cannot read the stored users (\(self.reason)); either a newer version of Gyre wrote them or this is a bug"
    }
}

/// The cluster's access mode and its users, as known to one node.
public struct AccessTable: Equatable, Sendable, GossipedRecords {
    /// The maximum number of users. Removed users do not count.
    public static let usersMax = 1_024
    /// Once the document exceeds this size, only changes that revoke rights are accepted.
    public static let documentBytesMax = 8 << 20

    private var known = RecordTable<AccessRecord>()
    /// The minimum mode that this node enforces, regardless of the cluster's mode.
    let leastMode: AccessMode
    /// The mode in force on this node: the stricter of `leastMode` and the cluster's mode.
    public private(set) var mode: AccessMode
    /// The rights of each user, including removed users. The dictionary's order never affects behavior.
    private var rights: [UserName: UserRights] = [:]

    /// The records, sorted by name, at most `AccessRecord.countMax`.
    public var records: [AccessRecord] { self.known.records }
    /// The records with their origins.
    public var contents: RecordBatch<AccessRecord> { self.known.contents }
    /// The stable hash of all records. It is equal on nodes that have the same records, and differs after each change.
    public var hash: UInt64 { self.known.hash }
    /// The table's encoding on disk.
    public var document: ByteBuffer { self.known.document }

    /// Creates a table without users, in which the cluster's mode is off.
    public init(leastMode: AccessMode = .off) {
        self.leastMode = leastMode
        self.mode = leastMode
    }

    /// Decodes a stored table. The table is empty if `document` is nil.
    public init(document: ByteBuffer?, leastMode: AccessMode = .off) throws(AccessDocumentError) {
        self.init(leastMode: leastMode)
        do { self.known = try RecordTable(document: document) } catch { throw AccessDocumentError(reason: error) }
        self.noteRights()
    }

    /// Merges permanent records that are sorted by name, and returns whether the table changed.
    @discardableResult
    public mutating func merge(sorted news: [AccessRecord]) -> Bool { self.merge(RecordBatch(permanent: news)) }

    /// Merges a batch, and returns whether the table changed.
    @discardableResult
    public mutating func merge(_ news: RecordBatch<AccessRecord>) -> Bool {
        guard self.known.merge(news) else { return false }
        self.noteRights()
        return true
    }

    private mutating func noteRights() {
        self.mode = max(self.leastMode, self.clusterMode)
        self.rights = [:]
        for case .user(let record) in self.records { self.rights[record.name] = record.rights }
    }

    /// The record that sets the cluster's mode, or nil if the mode was never set.
    public var modeRecord: AccessModeRecord? {
        guard case .mode(let record)? = self.records.first else { return nil }
        return record
    }

    /// The mode that is set for the whole cluster.
    var clusterMode: AccessMode { self.modeRecord?.mode ?? .off }

    /// The cluster's mode and this node's minimum mode, which a linked region compares with its own.
    var linkAccess: LinkAccess { LinkAccess(stored: self.modeRecord?.mode, least: self.leastMode) }

    /// The record of a user, even if the user was removed.
    public subscript(_ name: UserName) -> UserRecord? {
        guard case .user(let record)? = self.known[.user(name)] else { return nil }
        return record
    }

    /// A user's permissions and credentials, or nil if the user does not exist or was removed.
    public func rights(of name: UserName) -> UserRights? {
        guard let rights = self.rights[name], !rights.isRemoved else { return nil }
        return rights
    }

    /// The number of users that have not been removed.
    var userCount: Int { self.rights.values.count { !$0.isRemoved } }

    /// The users that were added, changed or removed since the table was `before`, sorted by name.
    public func changedUsers(since before: AccessTable) -> [UserName] {
        let present = self.rights.keys.filter { self.rights(of: $0) != before.rights(of: $0) }
        // A node that has missed a removal may learn of it only after the record is forgotten.
        let forgotten = before.rights.keys.filter { self.rights[$0] == nil && before.rights(of: $0) != nil }
        return (present + forgotten).sorted()
    }

    /// The users that have not been removed, sorted by name.
    public var reports: [UserReport] {
        self.records.compactMap { record in
            guard case .user(let user) = record, let rights = self.rights(of: user.name) else { return nil }
            return UserReport(user.name, rights)
        }
    }

    /// Whether a user other than `name` could log in and manage users if the mode were `on`.
    func hasAdministrator(withCertificate: Bool, besides name: UserName? = nil) -> Bool {
        self.rights.contains { $0.key != name && $0.value.isAdministrator(withCertificate: withCertificate) }
    }

    // MARK: - Decisions

    /// The mode that applies to a connection; `user` is nil if it has not logged in.
    ///
    /// Mode `off` makes logins optional, but a user that has logged in is still held to its rights. A certificate that
    /// names a user who was never added is not a login, so that clients can have certificates before the cluster has
    /// users.
    public func mode(for user: UserName?) -> AccessMode {
        guard self.mode == .off, let user, self.rights[user] != nil else { return self.mode }
        return .on
    }

    /// Decides whether a connection's user has the grants for `need`. `user` is nil if it has not logged in.
    public func decision(for user: UserName?, _ need: AccessNeed) -> AccessDecision {
        let mode = self.mode(for: user)
        guard mode != .off, let reason = self.objection(to: user, need) else { return .allowed }
        return mode == .audit ? .allowedButWouldBeDenied(reason) : .denied(reason)
    }

    private func objection(to user: UserName?, _ need: AccessNeed) -> String? {
        if case .nothing = need { return nil }
        guard let user else { return Requester.loginFirst }
        return (self.rights[user] ?? UserRights.removed).objection(to: need, of: user)
    }
}

extension UserRights {
    /// Whether a user with these rights can log in and manage users.
    func isAdministrator(withCertificate: Bool) -> Bool {
        self.isEnabled && self.allowsEverywhere(.admin) && (withCertificate || !self.secrets.isEmpty)
    }
}
