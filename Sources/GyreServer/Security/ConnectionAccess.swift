import GyreBase
import GyreMessages
import GyreRedis
import NIOCore

/// Who asks over one connection, and what that user may do, so that a request needs no look into the table of all users. Pure value.
struct ConnectionAccess: Sendable {
    private(set) var allowance = Allowance(.unknown)
    /// What the user may do with the bucket that was asked for last: most clients ask for the same one again and again.
    private var latest: (bucket: ByteBuffer, permissions: Permissions)?

    /// Whoever owns the node.
    static let owner: ConnectionAccess = {
        var access = ConnectionAccess()
        access.allowance = Allowance(.owner)
        return access
    }()

    var requester: Requester { self.allowance.holder }

    /// Asks as somebody else from now on.
    mutating func become(_ requester: Requester, _ users: AccessSnapshot) {
        (self.allowance, self.latest) = (users.allowance(of: requester), nil)
    }

    /// Takes up what has changed; false when the user is let in no more.
    mutating func refresh(_ users: AccessSnapshot) -> Bool {
        self.become(self.requester, users)
        return self.requester.user == nil || self.allowance.rights.isEnabled
    }

    /// Whether a user is plainly allowed something: the short way for nearly all requests. False says nothing yet.
    mutating func allows(_ need: AccessNeed) -> Bool {
        guard case .bucket(let permissions, let bucket) = need else { return false }
        if let latest = self.latest, latest.bucket == bucket { return latest.permissions.isSuperset(of: permissions) }
        guard self.allowance.rights.isEnabled, self.allowance.rights.rules.isEmpty else { return false }
        let allowed = self.allowance.plainPermissions(on: bucket)
        // A copy, as the name is a part of all that came with it.
        self.latest = (ByteBuffer(bytes: bucket.readableBytesView), allowed)
        return allowed.isSuperset(of: permissions)
    }

    /// Whether there is at least one key, and the user may read each of them.
    func mayRead(allOf names: [ObjectName]) -> Bool {
        !names.isEmpty
            && names.allSatisfy { self.allowance.objection(to: .bucket(.read, $0.bucket), key: $0.key) == nil }
    }

    /// Why somebody may not ask for something; nil if it may.
    func objection(to request: ClientRequest) -> String? {
        // A backup needs the properties of all buckets, and shows the name of every key anyway.
        if case .admin(.bucketList) = request, self.allowance.objection(to: .everywhere(.read)) == nil { return nil }
        let isDelete = if case .write(.delete) = request { true } else { false }
        return self.allowance.objection(to: request.accessNeed, key: request.name?.key, isDelete: isDelete)
    }
}
