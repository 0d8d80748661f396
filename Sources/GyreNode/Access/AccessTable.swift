package import GyreBase
package import GyreMessages
package import NIOCore

/// The kept users cannot be read although their checksum is right.
package struct AccessDocumentError: Error, Equatable, Sendable, CustomStringConvertible {
    /// What is wrong with the bytes.
    package let reason: DecodeError

    /// Wraps what a decoder threw.
    package init(reason: DecodeError) { self.reason = reason }

    /// For a person.
    package var description: String {
        "cannot read the stored users (\(self.reason)); either a newer version of Gyre wrote them or this is a bug"
    }
}

/// The mode of the cluster and all users that one node knows.
///
/// Pure value with one owner, the node.
package struct AccessTable: Equatable, Sendable, GossipedRecords {
    /// With this many users, removed ones too, another one is refused.
    package static let usersMax = 1_024
    /// With a longer document, what gives anybody more is refused.
    package static let documentBytesMax = 8 << 20

    private var known = RecordTable<AccessRecord>()
    /// What this node asks at least, whatever the cluster has agreed on.
    let leastMode: AccessMode
    /// Whether this node asks who somebody is.
    package private(set) var mode: AccessMode
    /// Only looked into: its order reaches nothing.
    private var rights: [UserName: UserRights] = [:]

    /// The records, sorted by name, at most `AccessRecord.countMax`.
    package var records: [AccessRecord] { self.known.records }
    /// The stable hash of all records: equal on nodes that agree, and another one after each change.
    package var hash: UInt64 { self.known.hash }
    /// The bytes that keep the table.
    package var document: ByteBuffer { self.known.document }

    /// Nobody is known, and the cluster's mode is off.
    package init(leastMode: AccessMode = .off) {
        self.leastMode = leastMode
        self.mode = leastMode
    }

    /// Reads what `document` wrote; an empty table when nothing was kept.
    package init(document: ByteBuffer?, leastMode: AccessMode = .off) throws(AccessDocumentError) {
        self.init(leastMode: leastMode)
        do { self.known = try RecordTable(document: document) } catch { throw AccessDocumentError(reason: error) }
        self.noteRights()
    }

    /// Takes records in, sorted by name; true when something is news.
    @discardableResult
    package mutating func merge(sorted news: [AccessRecord]) -> Bool {
        guard self.known.merge(sorted: news) else { return false }
        self.noteRights()
        return true
    }

    private mutating func noteRights() {
        self.mode = max(self.leastMode, self.clusterMode)
        self.rights = [:]
        for case .user(let record) in self.records { self.rights[record.name] = record.rights }
    }

    /// Which change has set the mode; nil when none has.
    package var modeRecord: AccessModeRecord? {
        guard case .mode(let record)? = self.records.first else { return nil }
        return record
    }

    /// What the cluster has agreed on.
    var clusterMode: AccessMode { self.modeRecord?.mode ?? .off }

    /// What nodes of other regions compare with their own mode.
    var linkAccess: LinkAccess { LinkAccess(stored: self.modeRecord?.mode, least: self.leastMode) }

    /// The record of a user, also of one that was removed.
    package subscript(_ name: UserName) -> UserRecord? {
        guard case .user(let record)? = self.known[.user(name)] else { return nil }
        return record
    }

    /// What a user may do and is recognised by; nil when there is none of that name.
    package func rights(of name: UserName) -> UserRights? {
        guard let rights = self.rights[name], !rights.isRemoved else { return nil }
        return rights
    }

    /// The oldest format that has all records; nil when there are none.
    var format: FormatVersion? {
        self.records.lazy.map { if case .user(let user) = $0 { user.format } else { FormatVersion.access } }.max()
    }

    /// How many users are known, removed ones too.
    var userCount: Int { self.rights.count }

    /// All users that were not removed, by name.
    package var reports: [UserReport] {
        self.records.compactMap { record in
            guard case .user(let user) = record, let rights = self.rights(of: user.name) else { return nil }
            return UserReport(user.name, rights)
        }
    }

    /// Whether somebody, besides one of them, could get in and change users if the mode was `on`.
    func hasAdministrator(withCertificate: Bool, besides name: UserName? = nil) -> Bool {
        self.rights.contains { $0.key != name && $0.value.isAdministrator(withCertificate: withCertificate) }
    }

    // MARK: - Decisions

    /// The mode that applies to a connection; `user` is nil if it has not logged in.
    ///
    /// Mode `off` makes logins optional, but a user that has logged in is still held to its rights. A certificate that names a user who was never
    /// added is not a login, so that clients can have certificates before the cluster has users.
    package func mode(for user: UserName?) -> AccessMode {
        guard self.mode == .off, let user, self.rights[user] != nil else { return self.mode }
        return .on
    }

    /// Whether a connection has the grants for something; `user` is nil if it has not logged in.
    package func decision(for user: UserName?, _ need: AccessNeed) -> AccessDecision {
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
    /// Whether such a user can get in and change users.
    func isAdministrator(withCertificate: Bool) -> Bool {
        self.isEnabled && self.allowsEverywhere(.admin) && (withCertificate || !self.secrets.isEmpty)
    }
}
