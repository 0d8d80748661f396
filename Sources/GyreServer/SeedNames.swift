import Glibc
import GyreBase
import GyreMembership
import GyreNode
import Logging
import NIOCore
import NIOPosix

/// The seeds that are DNS names. A name can stand for several nodes, as a Kubernetes service does, and each of them is
/// a seed.
///
/// DNS records appear as nodes start, so the names are resolved repeatedly until the node has a ring.
struct SeedNames {
    private(set) var names: [PeerAddress] = []
    /// The addresses that the node has as seeds already.
    var known: Set<PeerAddress> = []
    var isResolving = false
    /// `awaited` is the last logged list of seeds that the node waits for. No list is logged before `reportAt`.
    var awaited: [PeerAddress] = []
    var reportAt = Instant.start.advanced(by: .seconds(3))

    init() {}

    init(_ options: ServerOptions) {
        self.names = options.otherSeeds.filter(\.isName)
        self.known = Set(options.allSeeds)
    }

    /// Resolves a seed's name. The result is empty if the name is unknown.
    ///
    /// Only addresses of the system's preferred family are returned, so that a machine with both IPv4 and IPv6 counts
    /// once.
    static func addresses(of seed: PeerAddress) -> [PeerAddress] {
        var hints = addrinfo()
        hints.ai_socktype = Int32(SOCK_STREAM.rawValue)
        var list: UnsafeMutablePointer<addrinfo>?
        guard getaddrinfo(seed.host, nil, &hints, &list) == 0, let first = list else { return [] }
        defer { freeaddrinfo(list) }
        let entries = sequence(first: first) { $0.pointee.ai_next }
        return entries.filter { $0.pointee.ai_family == first.pointee.ai_family }.compactMap { entry in
            var text = [CChar](repeating: 0, count: 128)
            let code = getnameinfo(
                entry.pointee.ai_addr, entry.pointee.ai_addrlen, &text, socklen_t(text.count), nil, 0, NI_NUMERICHOST)
            guard code == 0 else { return nil }
            let host = String(decoding: text.prefix { $0 != 0 }.map(UInt8.init(bitPattern:)), as: UTF8.self)
            return PeerAddress(host: host, port: seed.port)
        }
    }
}

extension PeerAddress {
    /// Whether the host is a name and not an IP address.
    fileprivate var isName: Bool { (try? SocketAddress(ipAddress: self.host, port: Int(self.port))) == nil }
}

extension ServerOptions {
    /// The seeds in their given order, each preceded by its addresses if it has several.
    var allSeeds: [PeerAddress] { self.seeds.flatMap { (self.resolvedSeeds[$0] ?? []) + [$0] } }

    /// The seeds without this node, which may be among them.
    var otherSeeds: [PeerAddress] { self.allSeeds.filter { $0 != self.listen && $0 != self.advertise } }

    /// Whether the only seed is a DNS name other than this node's own.
    var hasSharedSeedName: Bool {
        guard Set(self.seeds).count == 1, let seed = self.seeds.first, seed.isName else { return false }
        var hostname = [CChar](repeating: 0, count: 256)
        gethostname(&hostname, hostname.count - 1)
        let machine = String(decoding: hostname.prefix { $0 != 0 }.map(UInt8.init(bitPattern:)), as: UTF8.self)
        let localNames = ["localhost", self.name, machine, self.listen.host, self.advertise?.host ?? ""]
        let host = seed.host.lowercased()
        return !localNames.map { $0.lowercased() }.contains {
            host == $0 || host.hasPrefix($0 + ".") || $0.hasPrefix(host + ".")
        }
    }

    /// Looks up the names among the seeds, and warns of those that cannot be resolved. Blocks.
    mutating func resolveSeeds(_ log: Logger) {
        for seed in self.seeds where seed.isName && seed != self.listen && seed != self.advertise {
            let addresses = SeedNames.addresses(of: seed)
            if addresses.isEmpty {
                log.warning("cannot resolve the host name of a seed", metadata: ["address": "\(seed)"])
            }
            self.resolvedSeeds[seed] = addresses.count > 1 ? addresses.sorted() : nil
        }
    }
}

extension NodeShell {
    /// While the node has no ring, logs the seeds that it waits for, and adds any new addresses to which their names
    /// resolve.
    func resolveSeedsAgain() {
        guard !self.node.isFormed else { return }
        self.reportAwaitedSeeds()
        guard !self.seedNames.names.isEmpty, !self.seedNames.isResolving else { return }
        self.seedNames.isResolving = true
        let names = self.seedNames.names
        let bound = NIOLoopBound(self, eventLoop: self.loop)
        NIOThreadPool.singleton.runIfActive(eventLoop: self.loop) {
            names.map(SeedNames.addresses).filter { $0.count > 1 }.flatMap(\.self)
        }.whenSuccess { bound.value.onSeedsResolved($0) }
    }

    private func onSeedsResolved(_ addresses: [PeerAddress]) {
        self.seedNames.isResolving = false
        guard !self.isOver, self.seedNames.known.count < MembershipOptions.membersMax else { return }
        let fresh = addresses.filter { self.seedNames.known.insert($0).inserted }
        self.readClock()
        if !fresh.isEmpty { self.deliver(.seedsResolved(fresh)) }
    }

    private func reportAwaitedSeeds() {
        guard self.now.instant >= self.seedNames.reportAt else { return }
        let seeds = self.node.awaitedSeeds
        guard seeds != self.seedNames.awaited else { return }
        self.seedNames.awaited = seeds
        guard !seeds.isEmpty else { return }
        self.log.warning(
            "waiting for seeds before forming or joining a cluster",
            metadata: ["seeds": "\(seeds.map(\.description).joined(separator: ","))"])
    }

    /// The maximum number of unresolved addresses that are remembered. Beyond it, some are logged again.
    private static let unresolvedMax = 64

    /// Records a failed dial. An unresolvable name is logged only once, until it resolves again.
    func noteDialFailed(_ address: PeerAddress, _ error: any Error) {
        self.counters.dialsFailed += 1
        defer { self.noteFault(at: address, error) }
        let isUnresolved =
            if let error = error as? NIOConnectionError {
                error.dnsAError != nil && error.dnsAAAAError != nil && error.connectionErrors.isEmpty
            } else { false }
        guard isUnresolved else {
            self.unresolved.remove(address)
            return self.log.debug(
                "cannot connect to \(self.member(at: address)?.name ?? "a seed")",
                metadata: ["address": "\(address)", "error": "\(self.fault(of: error, at: address).reason)"])
        }
        if self.unresolved.count >= Self.unresolvedMax { self.unresolved.removeAll() }
        guard self.unresolved.insert(address).inserted else { return }
        self.notice("cannot resolve the host name of a node", about: address, [:], level: .warning)
    }
}
