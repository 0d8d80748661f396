import GyreBase

/// The callers of a shell, indexed by an ID that is never reused. Confined to the shell's loop.
///
/// The lower half of an ID is an array index, so a response finds its caller without hashing. The upper half is the
/// generation of that slot, so a response to a closed caller finds nothing.
struct ConnectionTable {
    private struct Place {
        var generation: UInt32 = 0
        var caller: Caller?
    }

    private var places: [Place] = []
    private var free: [UInt32] = []
    private var handshakes: [(deadline: Instant, id: UInt64)] = []
    private var handshakesDone = 0
    /// The number of open connections. Local clients are not counted.
    private(set) var count = 0

    /// Allocates an ID, creates a caller with it by calling `make`, and inserts that caller.
    mutating func insert<Made>(_ caller: (Made) -> Caller, make: (UInt64) -> Made) -> Made {
        let index: UInt32
        if let known = self.free.popLast() {
            index = known
        } else {
            index = UInt32(self.places.count)
            self.places.append(Place())
        }
        let id = UInt64(self.places[Int(index)].generation) << 32 | UInt64(index)
        let made = make(id)
        let entry = caller(made)
        self.places[Int(index)].caller = entry
        if entry.isConnection { self.count += 1 }
        return made
    }

    /// Requires the connection `id` to complete its handshake by `deadline`.
    mutating func expectHandshake(of id: UInt64, by deadline: Instant) { self.handshakes.append((deadline, id)) }

    /// Frees the slot of a closed caller.
    mutating func remove(_ id: UInt64) {
        guard let caller = self[id] else { return }
        let index = Int(UInt32(truncatingIfNeeded: id))
        self.places[index].caller = nil
        self.places[index].generation &+= 1
        self.free.append(UInt32(index))
        if caller.isConnection { self.count -= 1 }
    }

    /// The caller with this ID, or nil if it has closed.
    subscript(_ id: UInt64) -> Caller? {
        let index = Int(UInt32(truncatingIfNeeded: id))
        guard index < self.places.count, UInt64(self.places[index].generation) == id >> 32 else { return nil }
        return self.places[index].caller
    }

    /// All open callers.
    var all: [Caller] { self.places.compactMap(\.caller) }

    /// Returns the connections whose handshake deadline has passed, whether or not they completed the handshake.
    ///
    /// All connections have the same timeout, so the deadlines are sorted and only the first ones need to be checked.
    mutating func takeHandshakesOverdue(at now: Instant) -> [InboundConnection] {
        var overdue: [InboundConnection] = []
        while self.handshakesDone < self.handshakes.count, self.handshakes[self.handshakesDone].deadline <= now {
            if case .native(let connection) = self[self.handshakes[self.handshakesDone].id] {
                overdue.append(connection)
            }
            self.handshakesDone += 1
        }
        if self.handshakesDone > 1_024 || self.handshakesDone == self.handshakes.count, self.handshakesDone > 0 {
            self.handshakes.removeFirst(self.handshakesDone)
            self.handshakesDone = 0
        }
        return overdue
    }
}

extension NodeShell {
    /// Calls `change` on the table of callers.
    ///
    /// The table is moved out of the property meanwhile. Mutating it in place across a call would add an exclusivity
    /// check to every access.
    func changeCallers<Outcome>(_ change: (inout ConnectionTable) -> Outcome) -> Outcome {
        var table = ConnectionTable()
        swap(&table, &self.connections)
        defer { swap(&table, &self.connections) }
        return change(&table)
    }

    /// Creates the handler for a newly accepted native connection.
    func makeConnection(_ access: ConnectionAccess = ConnectionAccess()) -> InboundConnection {
        self.readClock()
        let deadline = self.now.instant.advanced(by: self.limits.handshakeTimeout)
        let connection = self.changeCallers {
            $0.insert(Caller.native) { InboundConnection(id: $0, shell: self, access: access) }
        }
        self.changeCallers { $0.expectHandshake(of: connection.id, by: deadline) }
        return connection
    }

    /// Creates the handler for a newly accepted Redis connection.
    func makeRedisConnection() -> RedisConnection {
        self.readClock()
        self.respConnections += 1
        let number = self.respConnections
        return self.changeCallers { $0.insert(Caller.resp) { RedisConnection(id: $0, number: number, shell: self) } }
    }

    /// Creates a caller for code in this process.
    func makeLocalClient(_ limits: LocalClientLimits) -> LocalCaller {
        self.changeCallers { $0.insert(Caller.local) { LocalCaller(id: $0, shell: self, limits: limits) } }
    }
}
