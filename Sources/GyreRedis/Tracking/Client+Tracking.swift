import GyreBase
import GyreCausality
import GyreMessages
import NIOCore

/// The commands of client-side caching.
extension Client {
    /// The tracking letters among the client's flags in `CLIENT LIST`.
    public var trackingFlags: String {
        guard let tracker = self.tracker else { return "" }
        return "t" + (tracker.isRedirectBroken ? "R" : "") + (tracker.options.mode == .broadcast ? "B" : "")
    }

    /// The ID of the client that receives the invalidations: 0 for this client, or -1 if tracking is off.
    public var trackingRedirect: Int64 { self.tracker.map { Int64(clamping: $0.options.redirect ?? 0) } ?? -1 }

    /// A new collector for the keys of the current command, or nil if tracking does not need them.
    var trackedCall: TrackedCall? {
        guard let tracker = self.tracker, tracker.tracksReads || tracker.options.skipsOwnWrites else { return nil }
        return TrackedCall(tracker, position: self.service.tracking.position, tracksReads: tracker.tracksReads)
    }

    /// Whether the command must run in the executor, because tracking has to see its keys.
    func isTracked(_ command: Command) -> Bool {
        guard let tracker = self.tracker else { return false }
        return command.flags.contains(.write) ? tracker.options.skipsOwnWrites : tracker.tracksReads
    }

    /// `CLIENT TRACKING`.
    func setTracking(_ arguments: Arguments) throws(ReplyError) -> Reply? {
        let options = try TrackingOptions(arguments)
        let target = try self.redirectTarget(options.redirect)
        switch arguments.keyword(2) {
        case "ON": break
        case "OFF":
            self.endTracking()
            return .ok
        default: throw .syntax
        }
        try options.check(after: self.tracker)
        let tracking = self.service.tracking
        let wanted = options.mode == .broadcast && options.prefixes.isEmpty ? [ByteBuffer()] : options.prefixes
        let prefixes = wanted.filter { self.tracker?.prefixes.contains($0) != true }
        guard tracking.broadcasts.hasRoom(for: prefixes) else {
            throw ReplyError("ERR the clients of a node can track at most \(Broadcasts.prefixesMax) prefixes")
        }
        let tracker = self.tracker ?? Tracker(self, options: options)
        tracker.update(options, receiver: target ?? self)
        tracker.prefixes = (tracker.prefixes + prefixes).sorted { Collection.order($0, $1) < 0 }
        tracking.broadcasts.add(tracker, prefixes: prefixes)
        guard self.tracker == nil else { return .ok }
        self.tracker = tracker
        let reply = self.replyLater(pausesClient: true)
        tracking.add(tracker) { reply(.ok) }
        return nil
    }

    private func redirectTarget(_ number: UInt64?) throws(ReplyError) -> Client? {
        guard let number else { return nil }
        guard let target = self.service.client(numbered: number) else {
            throw ReplyError("ERR The client ID you want redirect to does not exist")
        }
        guard target.user.name == self.user.name || self.user.rights()?.isAdmin ?? true else {
            throw ReplyError("NOPERM only an administrator can redirect to a connection of another user")
        }
        return target
    }

    func endTracking() {
        if let tracker = self.tracker.take() { self.service.tracking.remove(tracker) }
    }

    /// `CLIENT CACHING`.
    func chooseCaching(_ choice: Keyword?) throws(ReplyError) {
        guard let tracker = self.tracker else {
            throw ReplyError(
                "ERR CLIENT CACHING can be called only when the client is in tracking mode with OPTIN or "
                    + "OPTOUT mode enabled")
        }
        guard choice == "YES" || choice == "NO" else { throw .syntax }
        guard choice == "NO" || tracker.options.mode == .optIn else {
            throw ReplyError("ERR CLIENT CACHING YES is only valid when tracking is enabled in OPTIN mode.")
        }
        guard choice == "YES" || tracker.options.mode == .optOut else {
            throw ReplyError("ERR CLIENT CACHING NO is only valid when tracking is enabled in OPTOUT mode.")
        }
        tracker.hasCachingChoice = true
    }

    /// `CLIENT CACHING` applies to one command or one transaction. Other `CLIENT` commands may come between.
    func expireCachingChoice() {
        if self.state.queue == nil, self.last.command?.name != "client" { self.tracker?.hasCachingChoice = false }
    }

    /// `CLIENT TRACKINGINFO`.
    var trackingInfo: Reply {
        var flags = [self.tracker == nil ? "off" : "on"]
        if let tracker = self.tracker {
            switch tracker.options.mode {
            case .standard: break
            case .broadcast: flags.append("bcast")
            case .optIn: flags += tracker.hasCachingChoice ? ["optin", "caching-yes"] : ["optin"]
            case .optOut: flags += tracker.hasCachingChoice ? ["optout", "caching-no"] : ["optout"]
            }
            if tracker.options.skipsOwnWrites { flags.append("noloop") }
            if tracker.isRedirectBroken { flags.append("broken_redirect") }
        }
        return .map([
            (.text("flags"), .set(flags.map(Reply.text))), (.text("redirect"), .integer(self.trackingRedirect)),
            (.text("prefixes"), .bulks(self.tracker?.prefixes ?? [])),
        ])
    }
}
