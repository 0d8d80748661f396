import GyreClient
import GyreMembership
import GyreRedis
import NIOCore

/// The primary of each hash slot of a server in cluster mode. It is empty for a standalone server.
struct RespSlots: Sendable {
    private var primaries: [Int: PeerAddress] = [:]

    init() {}

    /// Reads the reply of `server` to `CLUSTER SLOTS`.
    init(_ reply: Reply, from server: PeerAddress) {
        guard case .array(let ranges) = reply else { return }
        for case .array(let range) in ranges where range.count >= 3 {
            guard case .integer(let first) = range[0], case .integer(let last) = range[1],
                0 <= first, first <= last, last < ClusterShard.slotCount,
                case .array(let primary) = range[2], primary.count >= 2, case .integer(let number) = primary[1],
                let port = UInt16(exactly: number)
            else { continue }
            let host = if case .bulk(let host) = primary[0] { String(buffer: host) } else { "" }
            let address = server.peer(host: host, port: port)
            for slot in first...last { self.primaries[Int(slot)] = address }
        }
    }

    var isEmpty: Bool { self.primaries.isEmpty }
    var addresses: [PeerAddress] { Set(self.primaries.values).sorted() }

    subscript(key: ByteBuffer) -> PeerAddress? {
        get { self.isEmpty ? nil : self.primaries[ClusterShard.slot(of: key)] }
        set { self.primaries[ClusterShard.slot(of: key)] = newValue }
    }
}

extension PeerAddress {
    /// The address of a node that this server has named. An empty host stands for the server's own host.
    func peer(host: String, port: UInt16) -> PeerAddress {
        PeerAddress(host: host.isEmpty ? self.host : host, port: port)
    }
}

/// Sends each command of a benchmark to the server that has its key, and follows `MOVED`. Confined to its event loop.
final class RespBenchClient {
    /// The slot map, which all clients of a run share.
    final class Routes {
        var slots: RespSlots

        init(_ slots: RespSlots) { self.slots = slots }
    }

    typealias Command = (RespBenchConnection, @escaping RespBenchConnection.Completion) -> Void

    private static let redirectionsMax = 5
    private static let connectionsMax = 1_024

    /// The connection to the address that the user gave.
    let first: RespBenchConnection
    private let address: PeerAddress
    private let routes: Routes
    private let connect: (PeerAddress) -> RespBenchConnection
    private var connections: [PeerAddress: RespBenchConnection]

    init(to address: PeerAddress, routes: Routes, connect: @escaping (PeerAddress) -> RespBenchConnection) {
        let first = connect(address)
        self.first = first
        self.address = address
        self.routes = routes
        self.connect = connect
        self.connections = [address: first]
    }

    /// Runs a command on `key`. Without a slot map, `MOVED` counts as an error, because the other servers have not been
    /// checked for an application's keys.
    func send(
        _ key: ByteBuffer, redirections: Int = 0, _ command: @escaping Command,
        _ completion: @escaping RespBenchConnection.Completion
    ) {
        guard !self.routes.slots.isEmpty else { return command(self.first, completion) }
        let address = self.routes.slots[key] ?? self.address
        if self.connections[address] == nil, self.connections.count < Self.connectionsMax {
            self.connections[address] = self.connect(address)
        }
        command(self.connections[address] ?? self.first) { answer in
            guard case .moved(let primary) = answer, redirections < Self.redirectionsMax else {
                return completion(answer)
            }
            self.routes.slots[key] = primary
            self.send(key, redirections: redirections + 1, command, completion)
        }
    }

    func close() {
        for connection in self.connections.values { connection.close() }
    }
}
