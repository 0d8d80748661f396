import GyreBase
import GyreCausality
import GyreMessages
import GyreNode
import NIOCore

/// Clients that wait for something to take, each key's in their order. Confined to the shell's loop.
///
/// Nodes tell each other since when their first client waits for a key. Whoever fills an empty list or sorted set tells all nodes, and the one
/// with the longest wait wakes its client; who finds something passes the turn on. A message may be lost or a node gone, so the others look a
/// moment later, and each from time to time.
final class Waiters {
    /// The channel on which nodes tell each other. A client's message there wakes others in vain, and does no harm.
    static let channel = ByteBuffer(string: "\0filled")
    /// The most keys of which it is known who waits elsewhere; for others each node serves its own clients at once.
    private static let keysMax = 65_536

    /// The first client of another node: since when it waits, in the cluster's milliseconds.
    private struct Rival {
        let node: UInt64
        let since: UInt64
        let heardAt: Instant
    }

    private unowned let shell: NodeShell
    private var waiting: [ObjectName: [Waiter]] = [:]
    private var rivals: [ObjectName: [Rival]] = [:]
    private var sweptAt = Instant.start
    /// How many wait.
    private(set) var count = 0

    init(_ shell: NodeShell) { self.shell = shell }

    func add(_ waiter: Waiter) {
        self.count += 1
        for name in waiter.distinct { self.waiting[name, default: []].append(waiter) }
    }

    /// A client has found nothing.
    func noteWaiting(_ waiter: Waiter) {
        for name in waiter.distinct where self.waiting[name]?.first === waiter { self.tell(name, isFilled: false) }
    }

    /// A client waits no more; with `mayBeFilled` there may be something for the next.
    func remove(_ waiter: Waiter, mayBeFilled: Bool) {
        self.count -= 1
        for name in waiter.distinct {
            self.waiting[name]?.removeAll { $0 === waiter }
            if self.waiting[name]?.isEmpty ?? false { self.waiting[name] = nil }
            if waiter.hasWaited || self.waiting[name]?.first?.hasWaited ?? false {
                self.tell(name, isFilled: mayBeFilled)
            } else if mayBeFilled {
                self.wake(name)
            }
        }
    }

    /// Says to all nodes who waits here for a key, and whether there may be something to take.
    func tell(_ name: ObjectName, isFilled: Bool) {
        if !self.shell.links.all.isEmpty {
            var writer = ByteWriter()
            name.encode(into: &writer)
            writer.writeInteger(self.shell.identity.node.rawValue)
            writer.writeInteger(self.waiting[name]?.first { $0.hasWaited }?.since ?? 0)
            writer.writeInteger(isFilled ? 1 as UInt8 : 0)
            self.shell.tellNodes(writer.finish(), on: Self.channel)
        }
        if isFilled { self.wake(name) }
    }

    /// What another node has told. Older programs say no more than the name of what was filled.
    func hear(_ message: ByteBuffer) {
        var reader = ByteReader(message)
        guard let name = try? ObjectName(decoding: &reader) else { return }
        if let node = try? reader.readFixed(as: UInt64.self), let since = try? reader.readFixed(as: UInt64.self) {
            var rivals = (self.rivals.removeValue(forKey: name) ?? []).filter { $0.node != node }
            if since > 0, rivals.count <= self.shell.links.all.count {
                rivals.append(Rival(node: node, since: since, heardAt: self.shell.now.instant))
            }
            if !rivals.isEmpty, self.rivals.count < Self.keysMax {
                // A copy, or it would keep alive all that came with the message.
                var copy = ByteReader(ByteBuffer(bytes: message.readableBytesView))
                self.rivals[(try? ObjectName(decoding: &copy)) ?? name] = rivals
            }
        }
        if (try? reader.readFixed(as: UInt8.self)) != 0 { self.wake(name) }
    }

    private func wake(_ name: ObjectName) {
        guard let first = self.waiting[name]?.first else { return }
        first.wake(isFirst: !(self.rivals[name] ?? []).contains { $0.since < first.since })
    }

    /// Forgets clients of nodes that have not spoken of them again; wanted once a second.
    func sweep() {
        let now = self.shell.now.instant
        guard now.since(self.sweptAt) > Waiter.interval / 2 else { return }
        self.sweptAt = now
        self.rivals = self.rivals.compactMapValues { all in
            let left = all.filter { now.since($0.heardAt) < Waiter.interval * 2 }
            return left.isEmpty ? nil : left
        }
    }
}

extension ClientRequest {
    /// What Redis clients that wait have to hear of a request of another client, once it is done.
    var news: [RespNews] {
        guard case .write(.put(let put)) = self, let kind = Collection.Kind(put.metadata),
            kind == .list || kind == .sorted
        else { return [] }
        return [.filled(put.name)]
    }
}
