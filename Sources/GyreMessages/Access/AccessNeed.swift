import GyreBase
public import NIOCore

/// The permission that a request requires. Creating one does not allocate.
public enum AccessNeed: Hashable, Sendable {
    /// No authentication is required.
    case nothing
    /// Any authenticated user may send the request.
    case login
    /// Like `login`, but a node may also send the request, as it does to check whether it may rejoin.
    case status
    /// Permissions on one bucket.
    case bucket(Permissions, ByteBuffer)
    /// Permissions on all buckets.
    case everywhere(Permissions)
    /// The requester must be this user, or have `admin` on all buckets.
    case own(UserName)
}

extension ClientRequest {
    /// The permission that this request requires. The switch is exhaustive, so that a new request cannot be forgotten.
    public var accessNeed: AccessNeed {
        switch self {
        case .write(.put(let put)): .bucket(.write, put.name.bucket)
        case .write(.delete(let delete)): .bucket(.write, delete.name.bucket)
        case .get(let get): .bucket(.read, get.name.bucket)
        case .list(let list): list.bucket.map { .bucket(.list, $0) } ?? .everywhere(.list)
        case .query(let query): .bucket([.read, .list], query.range.bucket)
        case .admin(let request): request.accessNeed
        }
    }
}

extension AdminRequest {
    /// The permission that this request requires.
    public var accessNeed: AccessNeed {
        switch self {
        case .login: .nothing
        // Each read and write in `ClientCommit.parts` is authorized separately.
        case .moment, .transact: .login
        case .operate(let request): .bucket([.read, .write], request.name.bucket)
        // A clear also requires `list`, because its response counts keys and so reveals which keys existed.
        case .clear(let clear): .bucket([.write, .list], clear.bucket)
        // A partition has keys of all buckets.
        case .cut: .everywhere(.read)
        case .changes(let request): request.bucket.map { .bucket(.list, $0.bytes) } ?? .everywhere(.list)
        case .relay(_, let request): request.accessNeed
        case .keyCounts, .takeoverView: .everywhere(.admin)
        // A question names its own permission, which replaces this one.
        case .inquire, .status, .locate, .explain, .repair, .repairCounts, .repairCancel, .bucketList, .bucketShow,
            .bucketSet, .ring, .access, .changeRegions, .regionBarrier, .strictRedis:
            .everywhere(.admin)
        }
    }
}
