package import GyreBase
package import GyreCausality
import GyreMessages
package import NIOCore

/// What happened to a key, as a keyspace notification tells it. Pure value.
package struct KeyEvent: Sendable {
    /// The classes of events that clients can ask for, each under its letter in `notify-keyspace-events`.
    package enum Class: Character, CaseIterable, Sendable {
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

    package let name: ObjectName
    package let `class`: Class
    /// Such as `lpush`.
    package let event: String

    /// Joins the parts.
    package init(_ name: ObjectName, _ class: Class, _ event: String) {
        (self.name, self.class, self.event) = (name, `class`, event)
    }
}

/// What commands work on between the reads and the commit: their keys, the time, randomness, and what is published afterwards. Pure value.
package struct Transaction: Sendable {
    /// Up to so many keys are found without a dictionary.
    private static let fewKeys = 8
    private static let onlyKey = [0]

    /// The cluster's time as the keys were read.
    package let time: WallTime
    /// The newest format that commands may write.
    package var format = FormatVersion.newest
    /// The node that runs it.
    package var node = NodeID(rawValue: 0)
    /// The only source of chance for commands.
    package var random: SeededRandom
    /// Messages that are published after the commit.
    package var messages: [(message: ByteBuffer, channel: ByteBuffer)] = []
    /// Notifications that are sent after the commit; nil while nobody wants any.
    package private(set) var events: [KeyEvent]?
    /// Hashes with the time at which a field of theirs expires.
    package var fieldExpiries: [(name: ObjectName, expiry: UInt64)] = []
    /// The keys that the last command needs besides its own. It has done nothing then, and runs again when they are read.
    package var missing: [ObjectName] = []
    /// Whether a script is calling the commands.
    package var isInScript = false
    /// Whether a list may pass the limit of a collection, since the commit can seal it.
    package internal(set) var maySeal = false
    /// When lists are sealed, and by which region.
    package internal(set) var sealingRule = SealingRule()
    package internal(set) var sealingTable: SealingTable?
    var segments = SegmentsRead()
    /// How many commands have run that a full disk refuses.
    private(set) var additions = 0
    /// Whether work should keep a copy of it, by which it can undo a command. The copy slows down changes of collections.
    package internal(set) var allowsUndo = false
    /// Whether it may combine the work of several clients.
    package internal(set) var isShared = false
    /// All keys that were read.
    package private(set) var keys: [KeyState] = []
    /// By how much commands have made them grow: in the bytes that they are stored in, and in memory.
    package private(set) var growth = (bytes: 0, footprint: 0)

    private var places: [ObjectName: Int] = [:]
    /// The places of the keys of the command that runs.
    private var bound: [Int] = []
    private var boundAt = 0
    private var accesses = 0

    /// One without keys.
    package init(at time: WallTime, seed: UInt64 = 0, wantsEvents: Bool = false) {
        (self.time, self.random, self.events) = (time, SeededRandom(seed: seed), wantsEvents ? [] : nil)
    }

    /// Takes in a key that was read, or a segment that a command has asked for.
    package mutating func add(_ key: consuming KeyState) {
        if key.isSegment, let id = SegmentID(key: key.name.key) {
            self.segments.values[id] = (try? key.collection(.hash))?.segmentBytes ?? ByteBuffer()
            return
        }
        invariant(!self.contains(key.name), "a key was read twice")
        key.format = self.format
        self.keys.append(key)
        guard self.keys.count > Self.fewKeys else { return }
        for place in self.places.count..<self.keys.count { self.places[self.keys[place].name] = place }
    }

    /// A key that was read without a lock was found unchanged under this one.
    mutating func noteLock(_ lock: RequestID, of name: ObjectName) {
        if let place = self.place(of: name) { self.keys[place].lock = lock }
    }

    /// Whether that key was read.
    package func contains(_ name: ObjectName) -> Bool { self.place(of: name) != nil }

    /// Any key that was read.
    package func key(named name: ObjectName) -> KeyState? { self.place(of: name).map { self.keys[$0] } }

    private func place(of name: ObjectName) -> Int? {
        self.keys.count > Self.fewKeys ? self.places[name] : self.keys.indices.first { self.keys[$0].name == name }
    }

    // MARK: - The keys of one command

    /// Makes `names`, which were all read, the keys that the next command sees.
    package mutating func bind(_ names: [ObjectName]) {
        self.boundAt = self.accesses
        guard names.count != 1 || self.keys.count != 1 else {
            self.bound = Self.onlyKey
            return
        }
        self.bound = names.compactMap(self.place)
        precondition(self.bound.count == names.count, "a command names a key that was not read")
    }

    /// How many keys the command names; one that it names twice counts twice.
    package var count: Int { self.bound.count }

    /// The keys of the command, in the order of its arguments.
    package subscript(index: Int) -> KeyState {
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

    /// Its first key.
    package var key: KeyState {
        _read { yield self[0] }
        _modify { yield &self[0] }
    }

    /// Whether the command has changed one of its keys.
    package var isChangedByCommand: Bool { self.bound.contains { self.keys[$0].changedAt > self.boundAt } }

    /// Those of its keys that the command has changed.
    package var namesChangedByCommand: [ObjectName] {
        self.bound.filter { self.keys[$0].changedAt > self.boundAt }.map { self.keys[$0].name }
    }

    /// The keys that have to be written.
    package var namesToWrite: [ObjectName] { self.keys.filter(\.needsWrite).map(\.name) }

    /// Notes what the command has made of a key, if it has changed it. A key that does not exist any more is reported as `del` instead, or with
    /// `isRemoval` afterwards.
    package mutating func notify(_ class: KeyEvent.Class, _ event: String, key: Int = 0, isRemoval: Bool = false) {
        guard self.events != nil, self[key].changedAt > self.boundAt else { return }
        let (name, exists) = (self[key].name, self[key].exists)
        if exists || isRemoval { self.events?.append(KeyEvent(name, `class`, event)) }
        if !exists, !event.hasSuffix("_from") { self.events?.append(KeyEvent(name, .generic, "del")) }
    }

    // MARK: - The commit

    /// Whether its keys have grown by more than one transaction writes. No further command should run then.
    package var isTooLarge: Bool { self.growth.bytes > TransactionLimits.bytesMax }

    /// Estimates the memory that its writes take. A value that is written whole need not have grown.
    mutating func measureWrites() -> Int {
        var rewritten = 0
        for place in self.keys.indices { rewritten += self.keys[place].measureRewrite() }
        return max(rewritten, self.growth.footprint)
    }

    /// Notes a command that may add data. A full disk refuses the transaction then.
    package mutating func noteAddition() { self.additions += 1 }

    /// Lets its writes use the reserve of a full disk, unless a command may have added data.
    mutating func allowReserve() {
        for place in self.keys.indices { self.keys[place].mayUseReserve = self.additions == 0 }
    }

    /// Whether anything has to be written.
    package var hasWrites: Bool { self.keys.indices.contains { self.keys[$0].needsWrite } }

    /// The places of the keys that have to be written: those of a stage together, and a stage when the one before is stored.
    ///
    /// A crash may leave the first stages only. So a job's data is there before its place in a queue, and what moves is in two keys for a
    /// moment, never in none.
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
        // In a chain of moves the last source is the target of the one before.
        sources.sort { self.keys[$0].handedOverAt > self.keys[$1].handedOverAt }
        let lastPush = (queues + sources).map { self.keys[$0].gainedAt }.max() ?? 0
        let (early, late) = (
            deleted.filter { self.keys[$0].removedAt < lastPush },
            deleted.filter { self.keys[$0].removedAt >= lastPush }
        )
        return ([plain, early] + (queues + sources).map { [$0] } + [shrunk + late]).filter { !$0.isEmpty }
    }
}
