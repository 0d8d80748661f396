import GyreBase
import GyreCausality
import GyreHistory
import GyreMessages
import GyreStorage
import NIOCore

/// Prints the requests, messages and disk operations that concern one key, and all faults (`--trace-key`).
///
/// Messages are inspected by reflection, so that the trace needs no change when a message is added.
final class KeyTrace {
    /// What was found in a message or disk request: whether it names the traced key, and its tags and transaction IDs.
    private struct Contents {
        var hasKey = false
        var tags: [UInt64] = []
        var transactions: [TransactionID] = []
    }

    private struct Tag: Hashable {
        let node: Int
        let number: UInt64
    }

    private static let valueBytesShown = 12

    private unowned let world: SimWorld
    private let key: String
    private let write: (String) -> Void
    /// The tags of the traced requests. A reply does not name its key, so it is recognized by its tag or transaction
    /// ID.
    private var tags: Set<Tag> = []
    private var transactions: Set<TransactionID> = []

    init(_ world: SimWorld, key: String, write: @escaping (String) -> Void) {
        self.world = world
        self.key = key
        self.write = write
    }

    func note(_ text: String) {
        let microseconds = self.world.queue.now.nanoseconds / 1_000
        self.write("\(microseconds / 1_000).\(String(1_000 + microseconds % 1_000).dropFirst()) \(text)")
    }

    func onRing(at node: Int) {
        guard let name = RedisHistory.name(self.key) else { return }
        let owners = self.world.owners(of: name, at: node)
        self.note("node \(node) reads from \(owners) and writes to \(self.world.allOwners(of: name, at: node))")
    }

    func onOperation(_ operation: HistoryOperation, hasEnded: Bool) {
        guard operation.commands.contains(where: { $0.key == self.key }) else { return }
        let commands = operation.commands.map(\.description).joined(separator: "; ")
        self.note(hasEnded ? "END \(operation)" : "BEGIN \(operation.client): \(commands)")
    }

    func onMessage(_ message: PeerMessage, from: Int, to: Int, hasArrived: Bool) {
        guard self.concernsKey(message, from: from, to: to) else { return }
        let action = hasArrived ? "node \(to) receives from node \(from)" : "node \(from) sends to node \(to)"
        self.note("\(action): \(self.text(of: message))")
    }

    func onDisk(_ request: StorageRequest, _ outcome: StorageOutcome, at node: Int) {
        var contents = Contents()
        self.inspect(request, label: nil, into: &contents)
        guard contents.hasKey else { return }
        self.tags.insert(Tag(node: node, number: request.tag.rawValue))
        self.note("disk \(node): \(self.text(of: request)) -> \(self.text(of: outcome))")
    }

    private func concernsKey(_ message: PeerMessage, from: Int, to: Int) -> Bool {
        var contents = Contents()
        self.inspect(message, label: nil, into: &contents)
        guard contents.hasKey else {
            return contents.transactions.contains(where: self.transactions.contains)
                || contents.tags.contains { self.tags.contains(Tag(node: to, number: $0)) }
        }
        self.tags.formUnion(contents.tags.map { Tag(node: from, number: $0) })
        self.transactions.formUnion(contents.transactions)
        return true
    }

    private func inspect(_ value: Any, label: String?, into contents: inout Contents) {
        switch value {
        case let name as ObjectName:
            if String(buffer: name.key) == self.key { contents.hasKey = true }
        case let id as TransactionID:
            contents.transactions.append(id)
        case let number as UInt64:
            if label == "tag", number != 0 { contents.tags.append(number) }
        case is ByteBuffer:
            break
        default:
            for child in Mirror(reflecting: value).children {
                self.inspect(child.value, label: child.label, into: &contents)
            }
        }
    }

    private func text(of value: Any) -> String {
        switch value {
        case let name as ObjectName:
            return String(buffer: name.key)
        case let id as NodeID:
            return self.world.nodes.first { $0.id == id }.map { "node\($0.index)" } ?? "\(id)"
        case let dot as Dot:
            return "\(self.text(of: dot.node)):\(dot.counter)"
        case let ballot as WriteBallot:
            return "b\(ballot.number).\(hexadecimal(ballot.proposer).suffix(4))"
        case let context as VersionVector:
            return self.text(of: Array(context.entries))
        case let version as Version:
            return "\(self.text(of: version.dot))=\(version.isEnded ? "ended" : self.text(ofBytes: version.value))"
        case let bytes as ByteBuffer:
            guard let record = try? Siblings(encoded: bytes) else { return self.text(ofBytes: bytes) }
            let ballots = record.ballots.entries.map {
                "\(self.text(of: $0.ballot)) pins \(self.text(of: Array($0.pinned))) "
            }
            return "{\(ballots.joined())\(self.text(of: record.versions)) context \(self.text(of: record.context))}"
        case is RecordChange:
            return "changed"
        default:
            return self.text(ofParts: value)
        }
    }

    private func text(ofParts value: Any) -> String {
        let mirror = Mirror(reflecting: value)
        guard let first = mirror.children.first else { return "\(value)" }
        let parts = mirror.children.map { child in
            let isNamed = mirror.children.count > 1 && !(child.label ?? ".").hasPrefix(".")
            return (isNamed ? "\(child.label ?? ""):" : "") + self.text(of: child.value)
        }
        let list = parts.joined(separator: " ")
        switch mirror.displayStyle {
        case .enum: return "\(first.label ?? "")(\(list))"
        case .collection: return "[\(list)]"
        case .struct where parts.count > 1: return "(\(list))"
        default: return list
        }
    }

    private func text(ofBytes bytes: ByteBuffer) -> String {
        let isText = bytes.readableBytesView.allSatisfy { (0x21...0x7E).contains($0) }
        let isShort = bytes.readableBytes <= Self.valueBytesShown
        return isText && isShort ? "\"\(String(buffer: bytes))\"" : "<\(bytes.readableBytes) bytes>"
    }
}
