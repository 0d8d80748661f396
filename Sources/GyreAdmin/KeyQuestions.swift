package import GyreBase
package import GyreMessages

/// Asks for the token, the partition and the owners of a key.
package struct LocateQuestion: NodeQuestion {
    package static let topic: UInt8 = 35
    private let name: ObjectName

    package init(_ name: ObjectName) { self.name = name }

    package var use: RequestUse {
        RequestUse("locate", needs: .bucket(.read, self.name.bucket), bucket: self.name.bucket, key: self.name.key)
    }

    package var nodeRequest: AdminRequest { .locate(self.name) }

    package static func answer(fromNode response: ClientResponse) -> LocationReport? {
        if case .location(let report) = response { report } else { nil }
    }
}

/// Asks what every node knows about a key.
package struct ExplainQuestion: NodeQuestion {
    package static let topic: UInt8 = 36
    private let name: ObjectName

    package init(_ name: ObjectName) { self.name = name }

    package var use: RequestUse {
        RequestUse(
            "explain", needs: .bucket(.read, self.name.bucket), .read, bucket: self.name.bucket, key: self.name.key)
    }

    package var nodeRequest: AdminRequest { .explain(self.name) }

    package static func answer(fromNode response: ClientResponse) -> ExplainReport? {
        if case .explained(let report) = response { report } else { nil }
    }
}
