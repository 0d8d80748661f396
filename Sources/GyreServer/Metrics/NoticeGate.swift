import GyreMembership
import Logging

/// Lets a bounded number of log lines through per second and counts the rest. Confined to its shell.
struct NoticeGate {
    /// The corruption message that was logged last.
    fileprivate var damage: String?
    private let perSecondMax: Int
    private var admitted = 0
    private var suppressed = 0

    init(perSecondMax: Int) { self.perSecondMax = perSecondMax }

    /// Whether one more line may be written now.
    mutating func admit() -> Bool {
        if self.admitted < self.perSecondMax {
            self.admitted += 1
            return true
        }
        self.suppressed += 1
        return false
    }

    /// Starts a new second, and returns the number of lines that were suppressed in the previous one.
    mutating func beginSecond() -> Int {
        defer {
            self.admitted = 0
            self.suppressed = 0
        }
        return self.suppressed
    }
}

extension NodeShell {
    /// Logs a problem with a connection, subject to the rate limit.
    ///
    /// With `address`, the line also has that address and the name of the member that advertises it.
    func notice(
        _ message: Logger.Message, about address: PeerAddress? = nil, _ metadata: @autoclosure () -> Logger.Metadata,
        level: Logger.Level = .notice
    ) {
        guard self.notices.admit() else { return }
        var metadata = metadata()
        if let address {
            metadata["address"] = "\(address)"
            metadata["member_name"] = self.member(at: address).map { "\($0.name)" }
        }
        self.log.log(level: level, message, metadata: metadata)
    }

    /// The member that advertises `address`, unless it was removed.
    func member(at address: PeerAddress) -> MemberRecord? {
        self.members.first { $0.address == address && $0.state != .removed }
    }

    /// Logs a corruption message from the store, unless it repeats the previous one.
    func noticeDamage(_ damage: String?) {
        guard let damage, damage != self.notices.damage else { return }
        self.notices.damage = damage
        // Bypass the rate limit, so that notices about connections cannot suppress this line. It runs only once a
        // second.
        self.log.warning(
            "a file in the store is corrupt; run 'gyre status' for advice", metadata: ["reason": "\(damage)"])
    }
}
