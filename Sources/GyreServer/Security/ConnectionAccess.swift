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

    /// Returns the reason why the client may not send `request`, or nil if it may.
    func objection(to request: ClientRequest) -> String? {
        // A backup needs the bucket list. Allow it to users who may read all buckets, as they see the names anyway.
        if case .admin(.bucketList) = request, self.allowance.objection(to: .everywhere(.read)) == nil { return nil }
        let isDelete = if case .write(.delete) = request { true } else { false }
        return self.allowance.objection(to: request.accessNeed, key: request.name?.key, isDelete: isDelete)
    }
}
