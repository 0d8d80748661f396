import NIOCore

/// The commands of one connection that are not answered yet, in the order in which they came. A value inside the connection.
///
/// They run at the same time unless one could see, or be seen by, an earlier one: then it waits for that one, while those behind it go on.
struct RespPipeline {
    private var slots = CircularBuffer<RespSlot>(initialCapacity: 1)
    /// By place, what a command touches; nothing once it is over. Apart from the slots, as every command looks through it.
    private var accesses = CircularBuffer<RespAccess>(initialCapacity: 1)
    /// The number of the first command; counts commands.
    private var head: UInt32 = 0
    /// How many commands of each kind are not over.
    private var reads = 0
    private var writes = 0
    private var updates = 0
    private var steps = 0

    var count: Int { self.slots.count }
    var isEmpty: Bool { self.slots.isEmpty }

    /// Takes a command in and returns its number.
    mutating func append(_ slot: RespSlot) -> UInt32 {
        self.slots.append(slot)
        self.accesses.append(slot.access)
        self.count(slot.access.mode, 1)
        return self.head &+ UInt32(self.slots.count - 1)
    }

    /// The place of a command; nil when it was answered already.
    func index(of number: UInt32) -> Int? {
        let index = Int(number &- self.head)
        return index < self.slots.count ? index : nil
    }

    /// The command at a place.
    subscript(_ index: Int) -> RespSlot { self.slots[offset: index] }

    /// One more command is refused behind the last one.
    mutating func noteRefused() { self.slots[offset: self.slots.count - 1].refusedBehind += 1 }

    /// Says what a command touches from now on.
    mutating func touch(_ number: UInt32, _ access: RespAccess) {
        guard let index = self.index(of: number) else { return }
        self.count(self.accesses[offset: index].mode, -1)
        self.count(access.mode, 1)
        self.accesses[offset: index] = access
    }

    private mutating func count(_ mode: RespAccess.Mode, _ change: Int) {
        switch mode {
        case .none, .publish: break
        case .read: self.reads += change
        case .write: self.writes += change
        case .update: self.updates += change
        case .step: self.steps += change
        }
    }

    /// The latest command before that number which must be over before one that does `access` may begin.
    @inline(__always)
    func blocker(of access: RespAccess, before number: UInt32) -> UInt32? {
        // For pipelines of one kind, without a look at each.
        switch access.mode {
        case .none: return nil
        case .read: if self.writes + self.updates + self.steps == 0 { return nil }
        case .write: if self.reads + self.updates + self.steps == 0 { return nil }
        case .step: if self.reads + self.writes + self.updates == 0 { return nil }
        case .update, .publish: break
        }
        var index = Int(number &- self.head)
        while index > 0 {
            index -= 1
            if access.concerns(self.accesses[offset: index]) { return self.head &+ UInt32(index) }
        }
        return nil
    }

    /// Whether a command behind that number changes what `access` touches, or has changed it.
    func isChanged(_ access: RespAccess, after number: UInt32) -> Bool {
        self.slots.dropFirst(Int(number &- self.head) + 1).contains { slot in
            slot.access.mode != .read && access.concerns(slot.access)
        }
    }

    /// Forgets the first command, which is answered.
    mutating func removeFirst() {
        self.count(self.accesses.removeFirst().mode, -1)
        self.slots.removeFirst(1)
        self.head &+= 1
    }

    /// Forgets all commands.
    mutating func removeAll() {
        self.head &+= UInt32(self.slots.count)
        self.slots.removeAll()
        self.accesses.removeAll()
        (self.reads, self.writes, self.updates, self.steps) = (0, 0, 0, 0)
    }
}
