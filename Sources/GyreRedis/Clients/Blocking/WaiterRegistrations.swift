import GyreBase
import GyreExecutor

/// The keys for which this node has registered its blocked clients at the owners. See `WaiterRegistry`.
final class WaiterRegistrations {
    private struct Registered {
        /// The owners that have the registration.
        var owners: [NodeID]
        /// When this node last asked to be notified of every fill.
        var watchedAt: Instant?
        /// Whether this node has a client in the owners' waiting line.
        var isWaiting = false
        /// When the longest-waiting client of any other node began to wait, as of the last wake.
        var nextSince: UInt64 = 0
    }

    /// A watch, which is a request to be notified of every fill, is renewed by the first read after this interval.
    private static let renewalInterval = BlockedClient.interval / 2
    /// How long this node assumes that a watch is in force. This is shorter than the owners' `WaiterRegistry.lease`.
    private static let watchSpan = BlockedClient.interval * 2
    /// The maximum number of remembered keys. A registration for any other key is sent again with every read.
    private static let keysMax = 65_536

    private unowned let service: RedisService
    private var registered: [ObjectName: Registered] = [:]
    /// Whether reports go to the owners of a key instead of to all nodes.
    private(set) var usesOwners = false
    /// Whether this node registers its clients at the owners. It does so whenever another node may be using the owners,
    /// even if `usesOwners` is false here because the cluster has just shrunk.
    private(set) var isActive = false
    private var activeUntil = Instant.start
    private var routingStamp: UInt64 = 0

    init(_ service: RedisService) { self.service = service }

    /// Updates `usesOwners` and `isActive` from the cluster's size. Returns whether an owner may lack the
    /// registrations of this node.
    func review(hasNewLink: Bool) -> Bool {
        let host = self.service.host
        let now = host.instant
        let isLarge = self.service.isLargeCluster
        self.usesOwners = isLarge
        if isLarge { self.activeUntil = now.advanced(by: WaiterRegistry.lease) }
        let wasActive = self.isActive
        self.isActive = now < self.activeUntil
        if self.isActive != wasActive { self.registered = [:] }
        guard self.isActive, !wasActive || hasNewLink || self.routingStamp != host.routingStamp else { return false }
        self.routingStamp = host.routingStamp
        return true
    }

    /// Whether the owners report every fill of the key to this node.
    func watches(_ name: ObjectName, at now: Instant) -> Bool {
        self.registered[name]?.watchedAt.map { now.since($0) < Self.watchSpan } ?? false
    }

    func needsRenewal(ofWatch name: ObjectName, at now: Instant) -> Bool {
        self.registered[name]?.watchedAt.map { now.since($0) >= Self.renewalInterval } ?? true
    }

    func nextSince(for name: ObjectName) -> UInt64 { self.registered[name]?.nextSince ?? 0 }
    func noteWake(for name: ObjectName, nextSince: UInt64) { self.registered[name]?.nextSince = nextSince }

    /// Sends a registration to the key's owners.
    func send(_ registration: WaiterMessage.Registration, for name: ObjectName) {
        let host = self.service.host
        let owners = host.reachableOwners(of: name)
        for owner in owners { self.service.send(.register(name, registration), to: owner) }
        let known = self.registered[name]
        guard known != nil || self.registered.count < Self.keysMax else { return }
        // Keep the old list of owners, so that `repeatAtNewOwners` can still detect a change.
        var entry = known ?? Registered(owners: owners)
        entry.isWaiting = registration.since > 0
        if registration.watches { entry.watchedAt = host.instant }
        self.registered[known == nil ? name.copied : name] = entry.isWaiting || entry.watchedAt != nil ? entry : nil
    }

    /// Sends a registration to the owners that may lack it or may have failed to wake this node: those that have become
    /// owners or reachable, and `relinked`, to which a link has just opened.
    func repeatAtNewOwners(_ registration: WaiterMessage.Registration, for name: ObjectName, relinked: NodeID?) {
        var registration = registration
        registration.followsGap = true
        guard let known = self.registered[name]?.owners else { return self.send(registration, for: name) }
        let owners = self.service.host.reachableOwners(of: name)
        for owner in owners where owner == relinked || !known.contains(owner) {
            self.service.send(.register(name, registration), to: owner)
        }
        self.registered[name]?.owners = owners
    }

    /// Forgets the keys for which no client waits. Their owners may have changed.
    func removeAll(except names: Set<ObjectName>) {
        self.registered = self.registered.filter { names.contains($0.key) }
    }

    func sweep(at now: Instant) {
        self.registered = self.registered.filter { $0.value.isWaiting || self.watches($0.key, at: now) }
    }
}
