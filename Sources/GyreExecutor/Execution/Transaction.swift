public import GyreBase
public import GyreCausality
import GyreMessages
public import NIOCore

/// A change to a key, as reported by a keyspace notification.
public struct KeyEvent: Sendable {
    /// The classes of events that clients can ask for, each under its letter in `notify-keyspace-events`.
    public enum Class: Character, CaseIterable, Sendable {
        case generic = "g"
        case string = "$"
        case list = "l"
        case set = "s"
        case hash = "h"
        case sorted = "z"
        case expired = "x"
        case evicted = "e"
        case stream = "t"
        case module = "d"
    }

    public let name: ObjectName
    public let `class`: Class
    /// The name of the event, such as `lpush`.
    public let event: String

    public init(_ name: ObjectName, _ class: Class, _ event: String) {
        (self.name, self.class, self.event) = (name, `class`, event)
    }
}

/// The state on which commands operate between the reads and the commit: the keys, the time, a random number generator,
/// and the messages to publish afterward.
public struct Transaction: Sendable {
    /// Up to this many keys are searched linearly instead of through a dictionary.
    private static let fewKeys = 8
    private static let onlyKey = [0]

    /// The cluster time at which the keys were read.
    public private(set) var time: WallTime
    /// The node that runs the transaction.
    public var node = NodeID(rawValue: 0)
    /// The only source of randomness for commands.
    public var random: SeededRandom
    /// Pub/sub messages that are published after the commit.
    public var messages: [(message: ByteBuffer, channel: ByteBuffer)] = []
    /// The notifications to send after the commit, or nil if notifications are not wanted.
    public private(set) var events: [KeyEvent]?
    /// The additional keys that the last command needs. If there are any, the command has had no effect and runs again
    /// after they have been read.
    public var missing: [ObjectName] = []
    /// Whether a script is calling the commands.
    public var isInScript = false
    /// Whether a list may exceed the size limit of a collection, because the commit can move elements into segments.
    public internal(set) var maySeal = false
    /// `sealingRule` decides when list elements are moved into segments, and `sealingTable` which region moves them.
    public internal(set) var sealingRule = SealingRule()
    public internal(set) var sealingTable: SealingTable?
    var segments = SegmentsRead()
    /// The number of commands so far that a full disk would refuse.
    private(set) var additions = 0
    /// Whether work should keep a copy of the transaction in order to undo a command. The copy slows down changes to
    /// collections.
    public internal(set) var allowsUndo = false
    /// Whether the transaction may combine the work of several clients.
    public internal(set) var isShared = false
    /// All keys that were read.
    public private(set) var keys: [KeyState] = []
    /// How much the commands have grown the keys, in stored bytes and in memory.
    public private(set) var growth = (bytes: 0, footprint: 0)

    private var places: [ObjectName: Int] = [:]
    /// The indices in `keys` of the current command's keys.
    private var bound: [Int] = []
    private var boundAt = 0
    private var accesses = 0
    private var hasStarted = false

    /// Creates a transaction without keys.
    public init(at time: WallTime, seed: UInt64 = 0) {
        self.time = time
        self.random = SeededRandom(seed: seed)
    }

    /// Resets the transaction for another attempt. With `wantsEvents`, it collects notifications.
    mutating func restart(at time: WallTime, seed: UInt64, wantsEvents: Bool) {
        if self.hasStarted { self = Transaction(at: time) }
        self.hasStarted = true
        self.time = time
        self.random = SeededRandom(seed: seed)
        if wantsEvents { self.events = [] }
    }

    /// Drops everything that was read, once the transaction has ended.
    mutating func removeKeys() {
        self.keys = []
        self.bound = []
        if !self.places.isEmpty { self.places.removeAll() }
        self.segments = SegmentsRead()
    }

    /// Adds a key that was read, or a segment that a command has requested.
    public mutating func add(_ key: consuming KeyState) {
        if key.isSegment, let id = SegmentID(key: key.name.key) {
            self.segments.values[id] = (try? key.collection(.hash))?.segmentBytes ?? ByteBuffer()
            return
        }
        invariant(!self.contains(key.name), "a key was read twice")
        self.keys.append(key)
        guard self.keys.count > Self.fewKeys else { return }
        for place in self.places.count..<self.keys.count { self.places[self.keys[place].name] = place }
    }

    /// Records the lock of a key that was read without a lock and then found unchanged under `lock`.
    mutating func noteLock(_ lock: RequestID, of name: ObjectName) {
        if let place = self.place(of: name) { self.keys[place].lock = lock }
    }

    /// Returns the keys whose blocked clients must be woken.
    public mutating func filledNames() -> [ObjectName] {
        var names: [ObjectName] = []
        for place in self.keys.indices where self.keys[place].checkFilled() { names.append(self.keys[place].name) }
        return names
    }

    /// Whether the key has been read.
    public func contains(_ name: ObjectName) -> Bool { self.place(of: name) != nil }

    /// Returns a key that has been read, even if it does not belong to the current command.
    public func key(named name: ObjectName) -> KeyState? { self.place(of: name).map { self.keys[$0] } }

    private func place(of name: ObjectName) -> Int? {
        self.keys.count > Self.fewKeys ? self.places[name] : self.keys.indices.first { self.keys[$0].name == name }
    }

    // MARK: - The keys of one command

    /// Sets the keys of the next command. All of them must have been read.
    public mutating func bind(_ names: [ObjectName]) {
        self.boundAt = self.accesses
        guard names.count != 1 || self.keys.count != 1 else {
            self.bound = Self.onlyKey
            return
        }
        self.bound = names.compactMap(self.place)
        precondition(self.bound.count == names.count, "a command names a key that was not read")
    }

    /// The number of the command's keys, including duplicates.
    public var count: Int { self.bound.count }

    /// The keys of the command, in the order of its arguments.
    public subscript(index: Int) -> KeyState {
        _read { yield self.keys[self.bound[index]] }
        _modify {
            let place = self.bound[index]
            self.accesses += 1
            self.keys[place].access = self.accesses
            let before = self.keys[place].measure()
            defer {
                let after = self.keys[place].measure()
                self.growth.bytes += after.bytes - before.bytes
                self.growth.footprint += after.footprint - before.footprint
            }
            yield &self.keys[place]
        }
    }

    /// The first key of the command.
    public var key: KeyState {
        _read { yield self[0] }
        _modify { yield &self[0] }
    }

    /// The type of the command's first key, and the number of bytes by which it can grow within its limit.
    public mutating func measureRoom() -> (kind: Collection.Kind?, bytes: Int) {
        self.keys[self.bound[0]].measureRoom()
    }

    /// Whether the command has changed one of its keys.
    public var isChangedByCommand: Bool { self.bound.contains { self.keys[$0].changedAt > self.boundAt } }

    /// The keys that the current command has changed.
    public var namesChangedByCommand: [ObjectName] {
        self.bound.filter { self.keys[$0].changedAt > self.boundAt }.map { self.keys[$0].name }
    }

    /// The keys that have to be written.
    public var namesToWrite: [ObjectName] { self.keys.filter(\.needsWrite).map(\.name) }

    /// Records a keyspace event if the command has changed the key. If the key no longer exists, `del` is recorded
    /// instead of the event, or after the event if `isRemoval` is set.
    public mutating func notify(_ class: KeyEvent.Class, _ event: String, key: Int = 0, isRemoval: Bool = false) {
        guard self.events != nil, self[key].changedAt > self.boundAt else { return }
        let (name, exists) = (self[key].name, self[key].exists)
        if exists || isRemoval { self.events?.append(KeyEvent(name, `class`, event)) }
        if !exists, !event.hasSuffix("_from") { self.events?.append(KeyEvent(name, .generic, "del")) }
    }

    // MARK: - The commit

    /// Whether the keys have grown by more than one transaction may write. If so, no further command should run.
    public var isTooLarge: Bool { self.growth.bytes > TransactionLimits.bytesMax }

    /// Estimates the memory that the writes need. This includes values that are rewritten in full without having grown.
    mutating func measureWrites() -> Int {
        var rewritten = 0
        for place in self.keys.indices { rewritten += self.keys[place].measureRewrite() }
        return max(rewritten, self.growth.footprint)
    }

    /// Notes a command that may add data, so that a full disk refuses the transaction.
    public mutating func noteAddition() { self.additions += 1 }

    /// Lets the writes use the reserve of a full disk, unless a command may have added data.
    mutating func allowReserve() {
        for place in self.keys.indices { self.keys[place].mayUseReserve = self.additions == 0 }
    }

    /// Whether anything has to be written.
    public var hasWrites: Bool { self.keys.indices.contains { self.keys[$0].needsWrite } }

    /// The indices of the keys to write, grouped into stages. The keys of a stage are written concurrently, after the
    /// previous stage has been stored.
    ///
    /// A crash may leave only the first stages written. The order ensures that an application's data is stored before
    /// the queue entry that refers to it. A moved element may briefly be in both keys, but is never lost.
    var stages: [[Int]] {
        var (plain, deleted, queues, sources, shrunk): ([Int], [Int], [Int], [Int], [Int]) = ([], [], [], [], [])
        for (place, key) in self.keys.enumerated() where key.needsWrite {
            if !key.exists {
                if key.wasCollection || key.handedOverAt > 0 { shrunk.append(place) } else { deleted.append(place) }
            } else if key.gainedAt == 0, key.hasOtherMembers {
                shrunk.append(place)
            } else if key.handedOverAt > 0 {
                sources.append(place)
            } else if key.gainedAt > 0, [.list, .sorted, .stream].contains(key.kind) {
                queues.append(place)
            } else {
                plain.append(place)
            }
        }
        queues.sort { self.keys[$0].gainedAt < self.keys[$1].gainedAt }
        // In a chain of moves, each source is the target of the previous move, so the last source is written first.
        sources.sort { self.keys[$0].handedOverAt > self.keys[$1].handedOverAt }
        let lastPush = (queues + sources).map { self.keys[$0].gainedAt }.max() ?? 0
        let (early, late) = (
            deleted.filter { self.keys[$0].removedAt < lastPush },
            deleted.filter { self.keys[$0].removedAt >= lastPush }
        )
        return ([plain, early] + (queues + sources).map { [$0] } + [shrunk + late]).filter { !$0.isEmpty }
    }
}
