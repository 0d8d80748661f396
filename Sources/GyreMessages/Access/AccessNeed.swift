import GyreBase
package import NIOCore

/// What somebody must be allowed for a request. Pure value; making one allocates nothing.
package enum AccessNeed: Hashable, Sendable {
    /// Nothing: anybody may ask.
    case nothing
    /// To be a user, whatever it may do.
    case login
    /// The same, or to be a node, which asks as a client whether it may come back.
    case status
    /// Permissions on one bucket.
    case bucket(Permissions, ByteBuffer)
    /// Permissions on everything.
    case everywhere(Permissions)
    /// To be that user, or to have `admin` on everything.
    case own(UserName)
}

extension ClientRequest {
    /// What whoever asks must be allowed. Exhaustive, so that a new request cannot be forgotten.
    package var accessNeed: AccessNeed {
        switch self {
        case .write(.put(let put)): .bucket(.write, put.name.bucket)
        case .write(.delete(let delete)): .bucket(.write, delete.name.bucket)
        case .get(let get): .bucket(.read, get.name.bucket)
        case .list(let list): list.bucket.map { .bucket(.list, $0) } ?? .everywhere(.list)
        case .admin(let request): request.accessNeed
        }
    }
}

extension AdminRequest {
    /// What whoever asks must be allowed.
    package var accessNeed: AccessNeed {
        switch self {
        case .login: .nothing
        // Any client needs these to find its way, and to know what its writes mean.
        case .status: .status
        case .moment, .bucketShow, .ring(.report): .login
        case .locate(let name), .explain(let name): .bucket(.read, name.bucket)
        // Each of its `parts` has a need of its own.
        case .transact: .login
        case .operate(let request): .bucket([.read, .write], request.name.bucket)
        case .bucketList: .everywhere(.list)
        case .bucketSet(let name, _): .bucket(.admin, name.bytes)
        // Its answers count keys, and which ones are gone tells what was there.
        case .clear(let clear): .bucket([.write, .list], clear.bucket)
        // A partition has keys of all buckets.
        case .compare, .cut: .everywhere(.read)
        case .repair, .repairCounts, .repairCancel, .ring(.join), .ring(.leave), .ring(.remove), .ring(.takePlace),
            .ring(.replicas):
            .everywhere(.admin)
        case .access(let request): request.accessNeed
        case .inquire(let inquiry) where inquiry.topic == .changes:
            (try? FeedRequest(fieldBytes: inquiry.body))?.bucket.map { .bucket(.list, $0.bytes) } ?? .everywhere(.list)
        case .inquire(let inquiry): inquiry.topic.accessNeed
        case .relay(_, let request): request.accessNeed
        }
    }
}

extension AccessRequest {
    /// What whoever asks must be allowed.
    package var accessNeed: AccessNeed {
        switch self {
        case .mode, .setMode, .users: .everywhere(.admin)
        case .user(let name): .own(name)
        case .change(let name, let changes, let mustBeNew):
            !mustBeNew && changes.allSatisfy(\.isOwn) ? .own(name) : .everywhere(.admin)
        }
    }
}
