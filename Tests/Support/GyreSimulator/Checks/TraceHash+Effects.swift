import GyreBase
import GyreMembership
import GyreMessages
package import GyreNode
import GyreWire
import NIOCore

/// Adds the contents of a node's effects to the hash. Cases are numbered, so that renaming one changes no hash.
extension TraceHash {
    /// Adds one effect. Messages are added later, as the bytes that their link carries.
    package mutating func record(_ effect: NodeEffect) {
        switch effect {
        case .send, .link, .visit: break
        case .store(let request): self.record(request)
        case .event(let event): self.record(event)
        case .reply(let address, let response):
            self.record(1, address.connection, address.request)
            self.record(response)
        case .persist(let members): self.record(2, UInt64(members.count))
        case .notePlace(let node): self.record(3, node?.rawValue ?? 0)
        case .keepFormat(let isCurrent):
            self.record(4, UInt64((isCurrent ? FormatVersion.current : .previous).rawValue))
        case .keepClusterID(let id, let peers):
            self.record(5, id?.rawValue ?? 0)
            for peer in peers { self.record(peer.rawValue) }
        case .dial(let address): self.record(6, StableHash.xxh3(address.description))
        }
    }

    /// Adds a response as the bytes that a client would receive.
    mutating func record(_ response: ClientResponse) {
        var bytes = ByteBuffer()
        // Encoding errors are detected on the links. Here, a response that cannot be encoded is hashed as empty.
        try? FrameEncoder.encode(response, tag: 0, into: &bytes)
        self.record(bytes)
    }

    private mutating func record(_ event: NodeEvent) {
        switch event {
        case .normal: self.record(20)
        case .member(let node, let liveness): self.record(21, node.rawValue, UInt64(liveness.rawValue))
        case .ring(let hash, let members): self.record(22, hash, UInt64(members))
        case .diskFull(let isFull): self.record(23, isFull.word)
        case .health(let health):
            self.record(24, StableHash.xxh3(health.fault?.rawValue ?? ""), health.shedsClients.word)
        case .corruptRecord(let token): self.record(25, token.rawValue)
        case .healed(let token): self.record(26, token.rawValue)
        case .refilled: self.record(27)
        case .gapsClosed: self.record(47)
        case .dotClash(let token): self.record(28, token.rawValue)
        case .duplicateIdentity(let address): self.record(29, StableHash.xxh3(address.description))
        case .diskIsBehind: self.record(30)
        case .left: self.record(31)
        case .drained: self.record(32)
        case .clock(let node, _, let ahead): self.record(33, node.rawValue, UInt64(bitPattern: ahead ?? 0))
        case .clocksDisagree(let isDisputed): self.record(34, isDisputed.word)
        case .strictRedis(let isOn, let overridesOption): self.record(35, isOn.word, overridesOption.word)
        case .keptStrict(let name): self.record(36, name.map { StableHash.xxh3($0.bytes) } ?? 0)
        case .accessMode(let mode): self.record(37, UInt64(mode.rawValue))
        case .user(let name, let isEnabled): self.record(38, StableHash.xxh3("\(name)"), isEnabled.word)
        case .expired(let names):
            for name in names { self.record(39, name.token.rawValue) }
        case .collecting(let marks):
            for mark in marks { self.record(40, mark.token.rawValue, mark.digest) }
        case .changed(let change): self.record(41, change.name.token.rawValue, change.id.sequence)
        case .stored(let name, let digest, let expiry): self.record(42, name.token.rawValue, digest, expiry.word)
        case .region(let region, let text): self.record(43, StableHash.xxh3(region), StableHash.xxh3(text))
        case .linkChanged(let change): self.record(44, StableHash.xxh3(change.region), change.connection ?? 0)
        case .published(let channel, let message): self.record(45, StableHash.xxh3(channel), StableHash.xxh3(message))
        case .slow(let request): self.record(46, request.token.rawValue, UInt64(bitPattern: request.total.nanoseconds))
        }
    }

    /// Adds `kind`, a number that identifies an enum case, and up to three of its associated values.
    mutating func record(_ kind: UInt64, _ first: UInt64, _ second: UInt64 = 0, _ third: UInt64 = 0) {
        self.record(kind)
        self.record(first)
        self.record(second)
        self.record(third)
    }
}

extension Bool {
    var word: UInt64 { self ? 1 : 0 }
}

extension WallTime? {
    var word: UInt64 { self?.milliseconds ?? 0 }
}
