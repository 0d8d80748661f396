package import GyreMessages
import GyreNode
import NIOCore

/// Who asks.
package enum Requester: Hashable, Sendable {
    /// Nobody has said so.
    case unknown
    /// A user, who has shown a secret or a certificate.
    case user(UserName)
    /// Another node of the cluster, by its certificate, or whoever may open the socket in the data directory. May do everything.
    case owner

    /// The user, if it is one.
    package var user: UserName? { if case .user(let name) = self { name } else { nil } }
}

/// Who asks over one connection, and what that user may do, so that a request needs no look into the table of all users. Pure value.
struct ConnectionAccess: Sendable {
    private(set) var requester = Requester.unknown
    private var rights = UserRights.removed
    /// What the user may do with the bucket that was asked for last: most clients ask for the same one again and again.
    private var latest: (bucket: ByteBuffer, permissions: Permissions)?

    /// Whoever owns the node.
    static let owner: ConnectionAccess = {
        var access = ConnectionAccess()
        access.requester = .owner
        return access
    }()

    /// Asks as somebody else from now on.
    mutating func become(_ requester: Requester, _ table: AccessTable) {
        self.requester = requester
        self.refresh(table)
    }

    /// Takes up what has changed; false when the user is let in no more.
    @discardableResult
    mutating func refresh(_ table: AccessTable) -> Bool {
        self.latest = nil
        guard case .user(let name) = self.requester else { return true }
        self.rights = table.rights(of: name) ?? .removed
        return self.rights.isEnabled
    }

    /// Whether a user is plainly allowed something: the short way for nearly all requests. False says nothing yet.
    mutating func allows(_ need: AccessNeed) -> Bool {
        guard case .bucket(let permissions, let bucket) = need else { return false }
        if let latest = self.latest, latest.bucket == bucket { return latest.permissions.isSuperset(of: permissions) }
        guard case .user = self.requester, self.rights.isEnabled else { return false }
        let allowed = self.rights.permissions(on: bucket)
        // A copy, as the name is a part of all that came with it.
        self.latest = (ByteBuffer(bytes: bucket.readableBytesView), allowed)
        return allowed.isSuperset(of: permissions)
    }

    /// Why somebody may not ask for something; nil if it may.
    func objection(to need: AccessNeed) -> String? {
        switch self.requester {
        case .owner: nil
        case .unknown: need == .nothing ? nil : AccessTable.loginFirst
        case .user(let name): self.rights.objection(to: need, of: name)
        }
    }
}
