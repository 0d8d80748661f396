import GyreMessages

extension NodeStatus {
    typealias Change = @Sendable (inout NodeStatus) -> Void

    func changing(_ change: (inout NodeStatus) -> Void) -> NodeStatus {
        var status = self
        change(&status)
        return status
    }
}
