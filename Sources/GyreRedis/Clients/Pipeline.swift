import GyreBase
import GyreData
import GyreMessages
import NIOCore

/// What a command touches, to tell which commands of one connection may run at the same time.
struct KeyAccess {
    /// What it does to a key.
    enum Mode {
        case none, read
        /// Writes without a lock, while the ring stands still.
        case write
        /// Replaces several keys, which `PendingCommand.tokens` names.
        case writeSeveral
        /// Writes one key, through that key's queue in the executor.
        case queued
        /// Any other write.
        case update
        /// Sends a message, once all earlier writes are over. No later command waits for it but another message.
        case publish
    }

    var mode: Mode
    /// The token of its key; nil for several keys or all.
    let token: UInt64?
    /// Whether it is a plain `SET` outside `EXEC`, also where its mode is no longer `write` because the ring changes.
    var isPlainSet: Bool

    /// Touches no key.
    static let none = KeyAccess(.none, [])

    init(_ mode: Mode, _ name: ObjectName) { self.init(mode, token: name.token.rawValue) }

    init(_ mode: Mode, token: UInt64?) {
        self.mode = mode
        self.token = token
        self.isPlainSet = mode == .write
    }

    /// No names stand for all.
    init(_ mode: Mode, _ names: [ObjectName]) {
        self.init(mode, token: names.isOneKey ? names[0].token.rawValue : nil)
    }

    var isWrite: Bool { self.isBlindWrite || self.mode == .update || self.mode == .queued }
    var isBlindWrite: Bool { self.mode == .write || self.mode == .writeSeveral }

    /// Whether it has to follow `other`, which came earlier. Writes take effect in order, whatever their keys.
    ///
    /// Plain `SET`s are the exception: making them wait, or joining them in a transaction, would slow down bulk loads
    /// several times.
    func follows(_ other: KeyAccess) -> Bool {
        guard self.isWrite, other.isWrite, !(self.isPlainSet && other.isPlainSet) else { return self.concerns(other) }
        return !self.sharesQueue(with: other)
    }

    /// Whether both go through the queue of the same key, which keeps their order.
    func sharesQueue(with other: KeyAccess) -> Bool {
        self.mode == .queued && other.mode == .queued && self.token == other.token
    }

    /// Whether it has to follow `other` because of their keys. Plain writes of one key stay in order by themselves, as they
    /// go the same way to the same disk, and so do queued ones.
    func concerns(_ other: KeyAccess) -> Bool {
        switch (self.mode, other.mode) {
        case (.publish, _): return other.isWrite || other.mode == .publish
        case (.none, _), (_, .none), (_, .publish), (.read, .read), (.write, .write), (.queued, .queued): return false
        case (.read, _), (.write, _), (.writeSeveral, _), (.update, _), (.queued, _): break
        }
        if let token = self.token, let otherToken = other.token { return token == otherToken }
        return true
    }
}

extension [ObjectName] {
    /// Whether it names one key, however often.
    var isOneKey: Bool { self.count == 1 || !self.isEmpty && self.allSatisfy { $0 == self[0] } }
}

/// A command that is not over, or whose reply waits for an earlier one.
final class PendingCommand {
    /// What is done when its turn has come.
    enum Start {
        /// The request that a command's row has for these arguments.
        case plain(ClientRequest, Command, Arguments)
        case job(Command.Job)
    }

    let access: KeyAccess
    /// The tokens of its keys if its mode is `writeSeveral`; otherwise empty.
    var tokens: Set<UInt64> = []
    let operation: OperationKind
    /// Its row in the statistics; nil if it only holds a reply or a place in the pipeline.
    var row: CommandRow?
    /// Whether it may wait for an element, as `BLPOP` does. The statistics do not count that as latency.
    var isBlocking = false
    /// Nil unless the slow log records commands.
    var slowLogCandidate: SlowLog.Candidate?
    /// What the client spoke when it asked; it may have changed that since.
    let version: ProtocolVersion
    /// Its place among all commands of the connection.
    var number: UInt32 = 0
    /// How often `WAIT` had come before it.
    let waitsBefore: Int
    var request: Reservation
    /// Values that are likely to be in the reply, or on their way because of it.
    var values = 0
    /// Bytes of the reply, as far as it is known.
    var replyBytes = 0
    var startedAt: Instant
    /// Nil once it has begun.
    var start: Start?
    /// What its user must still be allowed when it has waited; nil where its job asks by itself.
    var call: Call?
    /// How it runs in a transaction with other commands; nil if it cannot, or has begun.
    var joinable: Joinable?
    /// How many groups have failed while it was a member.
    var failedGroups: UInt8 = 0
    /// Whether it is a write that had to wait for another command.
    var isDelayedWrite = false
    /// Commands that wait until this one is over.
    var followers: [PendingCommand] = []
    /// What a plain `SET` writes, for reads that come behind it.
    var written: ByteBuffer?
    /// Whether it reads what an earlier `SET` writes, and gets that one's value as its reply.
    var readsEarlierWrite = false
    /// Whether its client wants no reply.
    var isSilent: Bool
    /// Whether messages that were held back go out behind it.
    var releasesMessages = false
    /// Commands behind this one that were refused at once.
    var refusedBehind = 0
    /// The `EXEC` that it is a command of, where each runs by itself.
    var stages: ExecStages?
    /// Nil while it is not over.
    var reply: Reply?

    /// Whether it is done though its client is gone by its turn: the rest of an `EXEC`, a message, and a write. Some
    /// clients send writes and close the connection without reading the replies.
    var outlivesClient: Bool { self.stages != nil || self.access.mode == .publish || self.isDelayedWrite }

    /// Whether it is a write that gains from sharing a transaction with the writes behind it.
    var mayLeadGroup: Bool { self.access.isWrite && !self.access.isPlainSet && self.stages == nil }

    init(
        _ access: KeyAccess, _ operation: OperationKind, bytes: Int, version: ProtocolVersion? = nil, of client: Client
    ) {
        (self.access, self.operation, self.version) = (access, operation, version ?? client.state.version)
        (self.startedAt, self.isSilent) = (client.service.host.instant, client.state.isSilent)
        self.waitsBefore = client.written.waitsBegun
        self.request = Reservation(bytes, in: client.requests)
    }

    /// Whether two blind writes, of which at least one has several keys, have a key in common.
    fileprivate func sharesKey(with other: PendingCommand) -> Bool {
        if let token = self.access.token { return other.tokens.contains(token) }
        if let token = other.access.token { return self.tokens.contains(token) }
        return !self.tokens.isDisjoint(with: other.tokens)
    }
}

/// The commands of one connection whose replies are not sent yet, in the order in which they came. A value inside the client.
///
/// A write waits for all earlier writes, and any command waits for earlier ones that change its keys or read what it
/// changes. Other commands run at the same time. Waiting commands then begin together (`PipelineGroup`).
struct Pipeline {
    private var commands = CircularBuffer<PendingCommand>(initialCapacity: 1)
    /// By place, what a command touches; nothing once it is over. Apart from the commands, as every new one looks through it.
    private var accesses = CircularBuffer<KeyAccess>(initialCapacity: 1)
    /// The number of the first command.
    private var head: UInt32 = 0
    /// How many commands of each kind are not over.
    private var (reads, writes, updates, queued) = (0, 0, 0, 0)
    /// How many of `writes` belong to an `EXEC`.
    private var execWrites = 0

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

    /// Says what a command touches from now on.
    mutating func touch(_ command: PendingCommand, _ access: KeyAccess) {
        let place = self.place(of: command)
        self.count(self.accesses[offset: place], -1)
        self.count(access, 1)
        self.accesses[offset: place] = access
    }

    private mutating func count(_ access: KeyAccess, _ change: Int) {
        if access.mode == .write, !access.isPlainSet { self.execWrites += change }
        switch access.mode {
        case .none, .publish: break
        case .read: self.reads += change
        case .write: self.writes += change
        case .update, .writeSeveral: self.updates += change
        case .queued: self.queued += change
        }
    }

    /// The latest earlier command that must be over before this one may begin.
    @inline(__always)
    func blocker(of command: PendingCommand) -> PendingCommand? {
        let place = self.place(of: command)
        guard let first = command.stages?.firstNumber else { return self.blocker(of: command.access, before: place) }
        // The first commands of the `EXEC` may already have left the pipeline.
        let start = max(0, Int(Int32(truncatingIfNeeded: first &- self.head)))
        return self.blocker(of: command, withinExec: start..<place) ?? self.blocker(of: command.access, before: start)
    }

    @inline(__always)
    private func blocker(of access: KeyAccess, before end: Int) -> PendingCommand? {
        // For pipelines of one kind, without a look at each.
        switch access.mode {
        case .none: return nil
        case .read: if self.writes + self.updates + self.queued == 0 { return nil }
        case .write: if self.reads + self.updates + self.queued + self.execWrites == 0 { return nil }
        case .queued, .update, .writeSeveral, .publish: break
        }
        for place in (0..<end).reversed() {
            let other = self.accesses[offset: place]
            if access.follows(other) { return self.commands[offset: place] }
            guard self.reads == 0, access.sharesQueue(with: other) else { continue }
            // If that command has begun, no earlier write of another key is left.
            if self.commands[offset: place].start == nil, self.commands[offset: place].stages == nil { return nil }
        }
        return nil
    }

    /// Within an `EXEC` only the keys count, because its stages order the writes and may begin a later one first.
    private func blocker(of command: PendingCommand, withinExec places: Range<Int>) -> PendingCommand? {
        let access = command.access
        switch access.mode {
        case .none: return nil
        case .read: if self.writes + self.updates + self.queued == 0 { return nil }
        case .write: if self.reads + self.updates + self.queued == 0 { return nil }
        case .queued: if self.reads + self.writes + self.updates == 0 { return nil }
        case .update, .writeSeveral, .publish: break
        }
        for place in places.reversed() where access.concerns(self.accesses[offset: place]) {
            let earlier = self.commands[offset: place]
            if access.isBlindWrite, earlier.access.isBlindWrite, !command.sharesKey(with: earlier) { continue }
            return earlier
        }
        return nil
    }

    /// The commands that are not over, with what they touch, in their order.
    var unfinished: some Sequence<(command: PendingCommand, access: KeyAccess)> {
        zip(self.commands, self.accesses).lazy.filter { $0.1.mode != .none }.map { (command: $0.0, access: $0.1) }
    }

    /// Whether a later command changes what this one touches, or has changed it.
    func isOvertaken(_ command: PendingCommand) -> Bool {
        self.commands.dropFirst(self.place(of: command) + 1).contains {
            $0.access.mode != .read && command.access.concerns($0.access)
        }
    }

    /// Forgets the first command, which is over.
    mutating func removeFirst() {
        self.count(self.accesses.removeFirst(), -1)
        self.commands.removeFirst(1)
        self.head &+= 1
    }

    /// Forgets all commands; those that have not begun never will.
    mutating func removeAll() {
        for command in self.commands {
            command.start = nil
            command.joinable = nil
            command.followers = []
            command.stages = nil
        }
        self = Pipeline(head: self.head &+ UInt32(self.commands.count))
    }

    init() {}
    private init(head: UInt32) { self.head = head }
}
