import GyreBase
import GyreExecutor
import GyreMessages
import NIOCore

/// The keys that a command accesses, which determine whether commands of one connection may run concurrently.
struct KeyAccess {
    /// The kind of access.
    enum Mode {
        case none, read
        /// Writes one key without a lock. Used only in available mode, while the ring is not changing.
        case write
        /// Writes one key, through that key's queue in the executor.
        case queued
        /// Any other write.
        case update
        /// A `PUBLISH`, which waits for all earlier writes. Only a later `PUBLISH` waits for it.
        case publish
    }

    var mode: Mode
    /// The token of the key, or nil for several keys or all keys.
    let token: UInt64?
    /// Whether the command is a plain `SET` in available mode. This stays true if a ring change alters `mode`.
    private(set) var isPlainSet: Bool
    /// Whether the keys are strict, so that the command keeps its order with all reads and writes of its connection.
    private(set) var isStrict = false

    /// Touches no key.
    static let none = KeyAccess(.none, [])

    init(_ mode: Mode, _ name: ObjectName) { self.init(mode, token: name.token.rawValue) }

    init(_ mode: Mode, token: UInt64?) {
        self.mode = mode
        self.token = token
        self.isPlainSet = mode == .write
    }

    /// An empty `names` means all keys.
    init(_ mode: Mode, _ names: [ObjectName]) {
        self.init(mode, token: names.isOneKey ? names[0].token.rawValue : nil)
    }

    var isWrite: Bool { self.mode == .write || self.mode == .update || self.mode == .queued }
    var usesKeys: Bool { self.mode != .none && self.mode != .publish }

    mutating func makeStrict() {
        self.isStrict = true
        self.isPlainSet = false
        if self.mode == .write { self.mode = .update }
    }

    /// Whether this command must wait for the earlier command `other`.
    ///
    /// Available mode orders only the writes, and lets consecutive plain `SET`s overlap, which halves the cost of a
    /// bulk load.
    func follows(_ other: KeyAccess) -> Bool {
        let isOrdered =
            self.isStrict || other.isStrict
            ? self.usesKeys && other.usesKeys : self.isWrite && other.isWrite && !(self.isPlainSet && other.isPlainSet)
        return isOrdered ? !self.sharesQueue(with: other) : self.concerns(other)
    }

    /// Whether both commands go through the queue of the same key, which keeps their order.
    func sharesQueue(with other: KeyAccess) -> Bool {
        self.mode == .queued && other.mode == .queued && self.token == other.token
    }

    /// Whether this command must wait for `other` because of their keys. Plain writes of one key need not wait, because
    /// they take the same route to the same disk. Queued writes also stay in order.
    private func concerns(_ other: KeyAccess) -> Bool {
        switch (self.mode, other.mode) {
        case (.publish, _): return other.isWrite || other.isStrict || other.mode == .publish
        case (.none, _), (_, .none), (_, .publish), (.read, .read), (.write, .write), (.queued, .queued): return false
        case (.read, _), (.write, _), (.update, _), (.queued, _): break
        }
        if let token = self.token, let otherToken = other.token { return token == otherToken }
        return true
    }
}

extension [ObjectName] {
    /// Whether the array is not empty and all its elements are the same key.
    var isOneKey: Bool { self.count == 1 || !self.isEmpty && self.allSatisfy { $0 == self[0] } }
}

/// A command that has not finished, or whose reply waits for an earlier reply.
final class PendingCommand {
    /// How the command is started.
    enum Start {
        /// Sends the request that `Command.plain` has returned for these arguments.
        case plain(ClientRequest, Command, Arguments)
        case job(Command.Job)
    }

    let access: KeyAccess
    let operation: OperationKind
    /// The command's row in the statistics, or nil if this entry only holds a reply or a position in the pipeline.
    var row: CommandRow?
    /// Whether the command may wait for an element, as `BLPOP` does. The statistics do not count that wait as latency.
    var isBlocking = false
    /// Nil unless the slow log records commands.
    var slowLogCandidate: SlowLog.Candidate?
    /// The protocol version when the command arrived. The client may have changed it since.
    let version: ProtocolVersion
    /// The serial number of the command on its connection.
    var number: UInt32 = 0
    var request: Reservation
    /// The number of values that the command is expected to return or to read.
    var values = 0
    /// The size of the reply, if it is known.
    var replyBytes = 0
    var startedAt: Instant
    /// Nil once the command has started.
    var start: Start?
    /// The call whose permissions are checked again after a wait. Nil if the job checks them itself.
    var call: Call?
    /// How the command can share a transaction with others. Nil if it cannot, or if it has started.
    var joinable: Joinable?
    /// The number of failed `PipelineGroup`s of which the command was a member.
    var failedGroups: UInt8 = 0
    /// Whether a read round has failed to serve the command.
    var hasMissedRound = false
    /// Whether this is a write that had to wait for another command.
    var isDelayedWrite = false
    /// The commands that wait for this one to finish.
    var followers = SmallArray<PendingCommand>()
    /// Whether the reply is suppressed.
    var isSilent: Bool
    /// Whether the pub/sub messages held back for this client are sent after this command's reply.
    var releasesMessages = false
    /// The number of commands directly after this one that were refused with `-OVERLOADED`.
    var refusedBehind = 0
    /// Nil until the command has finished.
    var reply: Reply?

    /// Whether the command runs even if its client disconnects first. This applies to `PUBLISH` and to delayed
    /// writes. Some clients send writes and close the connection without reading the replies.
    var outlivesClient: Bool { self.access.mode == .publish || self.isDelayedWrite }

    /// Whether the command, which starts with `start`, benefits from running together with the following ones.
    func mayLeadGroup(_ start: Start) -> Bool {
        if case .plain = start, self.access.isStrict { return true }
        return self.access.isWrite && !self.access.isPlainSet
    }

    init(
        _ access: KeyAccess, _ operation: OperationKind, bytes: Int, version: ProtocolVersion? = nil, of client: Client
    ) {
        (self.access, self.operation, self.version) = (access, operation, version ?? client.state.version)
        (self.startedAt, self.isSilent) = (client.service.host.instant, client.state.isSilent)
        self.request = Reservation(bytes, in: client.requests)
    }
}

/// The commands of one connection whose replies have not been sent, in arrival order.
///
/// A command waits for the earlier commands that it follows (`KeyAccess.follows`). Waiting commands later start
/// together (`PipelineGroup`).
struct Pipeline {
    private var commands = CircularBuffer<PendingCommand>(initialCapacity: 1)
    /// The access of each command, or `none` once it has finished. This is a separate array because every new command
    /// scans it.
    private var accesses = CircularBuffer<KeyAccess>(initialCapacity: 1)
    /// The number of the first command.
    private var head: UInt32 = 0
    /// The number of unfinished commands of each kind.
    private var (reads, writes, updates, queued) = (0, 0, 0, 0)
    /// The number of unfinished commands on strict keys.
    private var strictCount = 0

    var count: Int { self.commands.count }
    var isEmpty: Bool { self.commands.isEmpty }
    var first: PendingCommand? { self.commands.first }
    var last: PendingCommand? { self.commands.last }

    mutating func append(_ command: PendingCommand) {
        command.number = self.head &+ UInt32(self.commands.count)
        self.commands.append(command)
        self.accesses.append(command.access)
        self.count(command.access, 1)
    }

    private func place(of command: PendingCommand) -> Int { Int(command.number &- self.head) }
    func contains(_ command: PendingCommand) -> Bool { self.place(of: command) < self.commands.count }

    /// Replaces the recorded access of a command.
    mutating func touch(_ command: PendingCommand, _ access: KeyAccess) {
        let place = self.place(of: command)
        self.count(self.accesses[offset: place], -1)
        self.count(access, 1)
        self.accesses[offset: place] = access
    }

    private mutating func count(_ access: KeyAccess, _ change: Int) {
        if access.isStrict { self.strictCount += change }
        switch access.mode {
        case .none, .publish: break
        case .read: self.reads += change
        case .write: self.writes += change
        case .update: self.updates += change
        case .queued: self.queued += change
        }
    }

    /// Returns the latest earlier command that must finish before `command` may start.
    @inline(__always)
    func blocker(of command: PendingCommand) -> PendingCommand? {
        let access = command.access
        // A fast path that avoids the scan if all commands are of one kind.
        switch access.mode {
        case .none: return nil
        case .read: if self.writes + self.updates + self.queued + self.strictCount == 0 { return nil }
        case .write: if self.reads + self.updates + self.queued == 0 { return nil }
        case .queued, .update, .publish: break
        }
        for place in (0..<self.place(of: command)).reversed() {
            let other = self.accesses[offset: place]
            if access.follows(other) { return self.commands[offset: place] }
            guard self.reads == 0, access.sharesQueue(with: other) else { continue }
            // Once an earlier command in the same key's queue has begun, all writes of other keys before it have
            // finished.
            if self.commands[offset: place].start == nil { return nil }
        }
        return nil
    }

    /// The unfinished commands with their accesses, in order.
    var unfinished: some Sequence<(command: PendingCommand, access: KeyAccess)> {
        zip(self.commands, self.accesses).lazy.filter { $0.1.mode != .none }.map { (command: $0.0, access: $0.1) }
    }

    /// Removes the first command, which must have finished.
    mutating func removeFirst() {
        self.count(self.accesses.removeFirst(), -1)
        self.commands.removeFirst(1)
        self.head &+= 1
    }

    /// Removes all commands. Those that have not started never will.
    mutating func removeAll() {
        for command in self.commands {
            command.start = nil
            command.joinable = nil
            command.followers = SmallArray()
        }
        self = Pipeline(head: self.head &+ UInt32(self.commands.count))
    }

    init() {}
    private init(head: UInt32) { self.head = head }
}
