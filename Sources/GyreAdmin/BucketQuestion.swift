package import GyreMessages

/// Shows or changes the properties of buckets.
package enum BucketQuestion: NodeQuestion {
    /// All buckets that have properties.
    case list
    case show(BucketName)
    /// The answer shows the bucket as it is stored on disk.
    case set(BucketName, [BucketChange])

    package static let topic: UInt8 = 38

    package var use: RequestUse {
        switch self {
        case .list:
            var use = RequestUse("bucket list", needs: .everywhere(.list))
            // A backup needs the list, and a user who may read all buckets sees their names anyway.
            use.otherNeed = .everywhere(.read)
            return use
        case .show(let name): return RequestUse("bucket show", needs: .login, bucket: name.bytes)
        case .set(let name, _):
            return RequestUse("bucket set", needs: .bucket(.admin, name.bytes), .singleChange, bucket: name.bytes)
        }
    }

    package var nodeRequest: AdminRequest {
        switch self {
        case .list: .bucketList
        case .show(let name): .bucketShow(name)
        case .set(let name, let changes): .bucketSet(name, changes)
        }
    }

    package static func answer(fromNode response: ClientResponse) -> BucketReport? {
        if case .buckets(let report) = response { report } else { nil }
    }
}
