import GyreAdmin
import GyreBase
import GyreExecutor
import GyreMessages
import GyreRedis
import GyreTLS
import NIOCore

extension GyreServer {
    /// The name of the connections that a node opens to serve its HTTP interface. They are not listed as clients.
    package static let internalClientName = "http listener"
}

/// Lists the connected clients and the keys that they request most.
struct ClientActivity {
    private let shell: NodeShell

    init(_ shell: NodeShell) { self.shell = shell }

    func hotKeys(_ question: HotKeysQuestion) -> HotKeysQuestion.Answer {
        let traffic = self.shell.redis.traffic
        let keys = traffic.hottest(min(max(0, question.count), HotKeysQuestion.countMax)).map {
            HotKeysQuestion.Key(
                bucket: Array($0.bucket.readableBytesView), key: Array($0.key.readableBytesView), reads: $0.reads,
                writes: $0.writes, variance: $0.variance)
        }
        return HotKeysQuestion.Answer(
            milliseconds: UInt64(clamping: self.shell.now.instant.since(traffic.began).wholeMilliseconds),
            requests: traffic.requests, keys: keys)
    }

    func clients(_ question: ConnectionsQuestion) -> ConnectionsQuestion.Answer {
        let now = self.shell.now.instant
        var counts: [String: UInt32] = [:]
        // Descriptions are built lazily, because the status page asks often and lists only a few connections.
        var found: [(idle: TimeSpan, describe: () -> ClientConnection)] = []
        func add(_ listener: String, idle: TimeSpan, _ describe: @escaping () -> ClientConnection) {
            counts[listener, default: 0] += 1
            found.append((idle, describe))
        }
        for caller in self.shell.connections.all {
            switch caller {
            case .native(let connection):
                guard let hello = connection.hello else { continue }
                // A user must not be able to hide a connection by choosing this name.
                if hello.name == GyreServer.internalClientName, connection.access.requester.user == nil { continue }
                let (origin, idle) = (connection.origin, now.since(connection.last?.at ?? hello.at))
                add(origin.listener, idle: idle) {
                    ClientConnection(
                        listener: origin.listener, address: origin.listener == "socket" ? nil : origin.address,
                        user: connection.access.requester.user, name: hello.name.utf8,
                        isEncrypted: connection.security.isEncrypted, age: now.since(hello.at), idle: idle,
                        lastCommand: connection.last?.operation.name)
                }
            case .resp(let connection):
                let (client, idle) = (connection.client, now.since(connection.client.last.at))
                add("redis", idle: idle) {
                    ClientConnection(
                        listener: "redis", address: connection.remote, user: connection.access.requester.user,
                        name: client.state.name.readableBytesView, isEncrypted: connection.security.isEncrypted,
                        age: now.since(connection.openedAt), idle: idle,
                        lastCommand: client.last.command == nil ? nil : client.lastCommandName)
                }
            case .local(let local):
                for connection in local.clients() {
                    add(connection.listener, idle: .milliseconds(Int64(clamping: connection.idleMilliseconds))) {
                        connection
                    }
                }
            case .calls: break
            }
        }
        let listed = found.sorted { $0.idle < $1.idle }.prefix(
            min(max(0, question.count), ConnectionsQuestion.countMax))
        return ConnectionsQuestion.Answer(counts: counts, connections: listed.map { $0.describe() })
    }
}
