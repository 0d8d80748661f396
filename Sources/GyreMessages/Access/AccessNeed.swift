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
        case .admin(let request): request.accessNeed
        }
    }
}

extension AdminRequest {
    /// The permission that this request requires.
    public var accessNeed: AccessNeed {
        switch self {
        case .login: .nothing
        // Every client needs these to route its requests and to learn the properties of its buckets.
        case .status: .status
        case .moment, .bucketShow, .ring(.report): .login
        case .locate(let name), .explain(let name): .bucket(.read, name.bucket)
        // Only a login is needed here, because each read and write in `ClientCommit.parts` is authorized separately.
        case .transact: .login
        case .operate(let request): .bucket([.read, .write], request.name.bucket)
        case .bucketList: .everywhere(.list)
        case .bucketSet(let name, _): .bucket(.admin, name.bytes)
        // A clear also requires `list`, because its response counts keys and so reveals which keys existed.
        case .clear(let clear): .bucket([.write, .list], clear.bucket)
        // A partition has keys of all buckets.
        case .cut: .everywhere(.read)
        case .repair, .repairCounts, .repairCancel, .ring: .everywhere(.admin)
        case .access(let request): request.accessNeed
        case .inquire(let inquiry) where inquiry.topic == .changes:
            (try? FeedRequest(fieldBytes: inquiry.body))?.bucket.map { .bucket(.list, $0.bytes) } ?? .everywhere(.list)
        case .inquire(let inquiry): inquiry.topic.accessNeed
        case .relay(_, let request): request.accessNeed
        }
    }
}

extension AccessRequest {
    /// The permission that this request requires.
    public var accessNeed: AccessNeed {
        switch self {
        case .mode, .setMode, .users: .everywhere(.admin)
        case .user(let name): .own(name)
        case .change(let name, let changes, let mustBeNew):
            !mustBeNew && changes.allSatisfy(\.isOwn) ? .own(name) : .everywhere(.admin)
        }
    }
}
