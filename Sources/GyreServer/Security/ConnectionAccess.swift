import GyreAdmin
import GyreBase
import GyreMessages
import GyreRedis
import NIOCore

/// The identity and permissions of one connection's client, cached so that requests need no lookup in the user table.
struct ConnectionAccess: Sendable {
    private(set) var allowance = Allowance(.unknown)
    /// The user's permissions on the most recently used bucket. Most clients use the same bucket repeatedly.
    private var latest: (bucket: ByteBuffer, permissions: Permissions)?

    /// The access of the node's owner, who has all permissions.
    static let owner: ConnectionAccess = {
        var access = ConnectionAccess()
        access.allowance = Allowance(.owner)
        return access
    }()

    var requester: Requester { self.allowance.holder }

    /// Switches to the identity `requester`.
    mutating func become(_ requester: Requester, _ users: AccessSnapshot) {
        (self.allowance, self.latest) = (users.allowance(of: requester), nil)
    }

    /// Reloads the permissions. Returns false if the user may no longer connect.
    mutating func refresh(_ users: AccessSnapshot) -> Bool {
        self.become(self.requester, users)
        return self.requester.user == nil || self.allowance.rights.isEnabled
    }

    /// The fast path for nearly all requests. True means that the request is allowed, and false that a full check is
    /// needed.
    mutating func allows(_ need: AccessNeed) -> Bool {
        guard case .bucket(let permissions, let bucket) = need else { return false }
        if let latest = self.latest, latest.bucket == bucket { return latest.permissions.isSuperset(of: permissions) }
        guard self.allowance.rights.isEnabled, !self.allowance.hasRules else { return false }
        let allowed = self.allowance.plainPermissions(on: bucket)
        // The name is copied, because it is a slice that would retain the whole receive buffer.
        self.latest = (ByteBuffer(bytes: bucket.readableBytesView), allowed)
        return allowed.isSuperset(of: permissions)
    }

    /// Whether there is at least one key, and the user may read each of them.
    func mayRead(allOf names: [ObjectName]) -> Bool {
        !names.isEmpty
            && names.allSatisfy { self.allowance.objection(to: .bucket(.read, $0.bucket), key: $0.key) == nil }
    }

    /// Returns the reason why the client may not send a request, or nil if it may.
    func objection(to use: RequestUse) -> String? {
        if let other = use.otherNeed, self.allowance.objection(to: other) == nil { return nil }
        return self.allowance.objection(to: use.need, key: use.key, isDelete: use.isDelete)
    }
}
