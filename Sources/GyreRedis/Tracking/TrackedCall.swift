import GyreBase
import GyreExecutor
import GyreMessages
import NIOCore

/// The keys that the commands of a script have read and changed.
struct KeyUse: Sendable {
    var read: Set<ObjectName> = []
    var changed: Set<ObjectName> = []

    /// Adds a data command that has just run.
    mutating func note(_ flags: Command.Flags, on names: [ObjectName], in transaction: borrowing Transaction) {
        if flags.contains(.write) {
            self.changed.formUnion(transaction.namesChangedByCommand)
        } else if flags.contains(.readsAnyKey) {
            // Take all keys of the command's database, which its user may read. Keys of other databases may belong to
            // other clients that share the transaction.
            self.read.formUnion(transaction.keys.map(\.name).filter { $0.bucket == names.first?.bucket })
        } else {
            self.read.formUnion(names)
        }
    }
}

/// The value and expiry of a short string, or the absence of a key.
struct KeyContent: Equatable {
    private static let bytesMax = 4 << 10

    private let value: ByteBuffer?
    private let expiry: UInt64?

    init?(_ key: KeyState) {
        guard key.kind == nil, key.bytes <= Self.bytesMax else { return nil }
        self.value = key.exists ? try? key.string() : nil
        self.expiry = key.exists ? key.expiry : nil
    }
}

/// One command of a tracking client. It collects the keys that the command uses, and registers them if it succeeds.
final class TrackedCall {
    /// A key that the command has read, with its version and expiry.
    struct Read {
        let name: ObjectName
        /// Nil if the command's own transaction has changed the key, so that the version is not known.
        let version: KeyVersion?
        let expiry: UInt64?
        /// With `NOLOOP`, what the client has read from a changed key. Nil if that is too large to keep.
        var content: KeyContent?
    }

    let tracker: Tracker
    /// How many change reports `Tracking` had received when the command began.
    let position: Tracking.Position
    /// False if `OPTIN` or `OPTOUT` excludes the command, and in `BCAST` mode.
    let tracksReads: Bool
    private let interruptions: Int
    private var reads: [ObjectName: Read] = [:]
    /// The keys that the command has changed. The value is true if no other client's work shares the write.
    private var changes: [ObjectName: Bool] = [:]

    init(_ tracker: Tracker, position: Tracking.Position, tracksReads: Bool) {
        self.tracker = tracker
        self.position = position
        self.tracksReads = tracksReads
        self.interruptions = tracker.interruptions
    }

    /// Notes a data command that has just run.
    func note(_ flags: Command.Flags, on names: [ObjectName], in transaction: borrowing Transaction) {
        var use = KeyUse()
        use.note(flags, on: names, in: transaction)
        self.note(use, in: transaction)
    }

    func note(_ use: KeyUse, in transaction: borrowing Transaction) {
        if self.tracker.options.skipsOwnWrites {
            for name in use.changed { self.changes[name] = !transaction.isShared }
        }
        guard self.tracksReads else { return }
        for name in use.read {
            let key = transaction.key(named: name)
            let version = key?.isModified == false ? key?.version : nil
            var read = Read(name: name, version: version, expiry: key?.expiry)
            if version == nil, self.tracker.options.skipsOwnWrites { read.content = key.flatMap(KeyContent.init) }
            self.reads[name] = read
        }
    }

    /// Discards what was recorded for `names`, or for all keys, because the work has failed or restarts.
    func forget(_ names: [ObjectName]? = nil) {
        guard let names else {
            self.reads = [:]
            self.changes = [:]
            return
        }
        for name in names {
            self.reads[name] = nil
            self.changes[name] = nil
        }
    }

    /// Registers the keys after the work has succeeded and before its reply is sent. `names` limits this to one part of
    /// the command.
    func finish(_ names: [ObjectName]? = nil) {
        for name in names ?? self.changes.keys.sorted() {
            guard let isExclusive = self.changes.removeValue(forKey: name) else { continue }
            let isUninterrupted = self.interruptions == self.tracker.interruptions
            self.tracker.onOwnWrite(of: name, isIdentifiable: isExclusive && isUninterrupted)
        }
        for name in names ?? self.reads.keys.sorted() {
            if let read = self.reads.removeValue(forKey: name) { self.tracker.onRead(read, since: self.position) }
        }
    }
}
