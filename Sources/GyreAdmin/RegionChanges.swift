package import GyreMessages

extension RegionChange: NodeQuestion {
    package static let topic: UInt8 = 41

    package var use: RequestUse {
        let words = [self.seeds.isEmpty ? "remove" : "add"] + self.seeds
        let flag = self.isForced ? (self.seeds.isEmpty ? " --force" : " --merge") : ""
        return RequestUse(
            "region change", .change, subject: .region(self.region), change: words.joined(separator: " ") + flag)
    }

    package var nodeRequest: AdminRequest { .changeRegions(self) }

    package static func answer(fromNode response: ClientResponse) -> Acknowledgment? {
        response == .done ? Acknowledgment() : nil
    }
}

/// Waits until all regions have received each other's writes.
package struct RegionBarrier: NodeQuestion {
    package static let topic: UInt8 = 42
    package var use: RequestUse { RequestUse("region wait", needs: .login) }
    package var nodeRequest: AdminRequest { .regionBarrier }

    package init() {}

    package static func answer(fromNode response: ClientResponse) -> Acknowledgment? {
        response == .done ? Acknowledgment() : nil
    }
}
