package import GyreMessages

/// Turns `strict-redis` on or off for the cluster.
package struct StrictRedisChange: NodeQuestion {
    package static let topic: UInt8 = 43
    private let isOn: Bool

    package init(isOn: Bool) { self.isOn = isOn }

    package var use: RequestUse { RequestUse(self.isOn ? "strict-redis on" : "strict-redis off", .change) }
    package var nodeRequest: AdminRequest { .strictRedis(isOn: self.isOn) }

    package static func answer(fromNode response: ClientResponse) -> Acknowledgment? {
        response == .done ? Acknowledgment() : nil
    }
}
