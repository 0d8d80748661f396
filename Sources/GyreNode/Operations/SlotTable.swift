/// A table of operations in flight, which are looked up by tag without hashing. A tag is never reused while a reply to
/// it could still arrive.
///
/// A tag consists of a kind (4 bits), a generation (28 bits) and an index (32 bits). A slot's generation advances when
/// the slot is freed, so a late reply matches nothing. Tag 0 is never assigned, because it means "no reply wanted".
///
/// The first generation depends on the node's incarnation, so a reply to an earlier incarnation matches nothing either.
/// A peer with a slow disk can send such a reply after this node has restarted, and counting it would acknowledge a
/// write that the peer does not have.
///
/// The table manages its own memory, because reading from an array of optionals copies the whole element, which retains
/// and releases a dozen references. Invariant: a slot is initialized if and only if its state has `inUse`.
struct SlotTable<Operation>: ~Copyable {
    private let kind: OperationKind
    private let firstGeneration: UInt64
    private var operations: UnsafeMutablePointer<Operation>
    private var capacity: Int
    /// For each slot, its generation, with the `inUse` bit set while it contains an operation.
    private var states: [UInt64] = []
    private var free: [Int] = []

    private static var inUse: UInt64 { 1 << 63 }

    /// How many operations are in flight.
    var count: Int { self.states.count - self.free.count }

    /// Creates an empty table. `incarnation` is a number that no other incarnation of the node is likely to have.
    init(kind: OperationKind, incarnation: UInt64) {
        self.kind = kind
        self.firstGeneration = incarnation % 0xFFF_FFFF + 1
        self.capacity = 8
        self.operations = .allocate(capacity: self.capacity)
    }

    deinit {
        for index in self.states.indices where self.isInUse(index) { (self.operations + index).deinitialize(count: 1) }
        self.operations.deallocate()
    }

    /// Stores `operation` and returns its tag.
    mutating func insert(_ operation: consuming Operation) -> UInt64 { self.tag(self.place(operation)) }

    /// Stores `operation` and returns its index.
    mutating func place(_ operation: consuming Operation) -> Int {
        let index: Int
        if let reused = self.free.popLast() {
            index = reused
        } else {
            index = self.states.count
            if index == self.capacity { self.grow() }
            self.states.append(self.firstGeneration)
        }
        precondition(!self.isInUse(index), "slot \(index) is in use")
        (self.operations + index).initialize(to: operation)
        self.states[index] |= Self.inUse
        return index
    }

    /// Doubles the capacity. All slots must be in use.
    private mutating func grow() {
        let larger = UnsafeMutablePointer<Operation>.allocate(capacity: self.capacity * 2)
        larger.moveInitialize(from: self.operations, count: self.capacity)
        self.operations.deallocate()
        self.operations = larger
        self.capacity *= 2
    }

    /// The index of the operation with `tag`, or nil if no such operation is in flight.
    func index(of tag: UInt64) -> Int? {
        let index = Int(tag & 0xFFFF_FFFF)
        guard tag >> 60 == self.kind.rawValue, index < self.states.count,
            self.states[index] == Self.inUse | (tag >> 32) & 0xFFF_FFFF
        else { return nil }
        return index
    }

    /// The tag of the operation at `index`.
    func tag(_ index: Int) -> UInt64 {
        self.kind.rawValue << 60 | (self.states[index] & 0xFFF_FFFF) << 32 | UInt64(index)
    }

    /// Accesses the operation at `index` in place. The slot must be in use.
    ///
    /// With `_read` or `get` instead of an addressor, reading one property could copy the whole operation.
    subscript(_ index: Int) -> Operation {
        unsafeAddress { UnsafePointer(self.address(of: index)) }
        unsafeMutableAddress { self.address(of: index) }
    }

    /// The address of the operation at `index`, for use in a subscript. It is valid until the table changes.
    func address(of index: Int) -> UnsafeMutablePointer<Operation> {
        precondition(self.isInUse(index), "a slot that is accessed is free")
        return self.operations + index
    }

    /// Ends the operation at `index` and returns it.
    mutating func remove(_ index: Int) -> Operation {
        self.release(index)
        return (self.operations + index).move()
    }

    /// Ends the operation at `index`, without the copy that `remove` makes.
    mutating func discard(_ index: Int) {
        self.release(index)
        (self.operations + index).deinitialize(count: 1)
    }

    private mutating func release(_ index: Int) {
        precondition(self.isInUse(index), "slot \(index) is free")
        self.states[index] = (self.states[index] & 0xFFF_FFFF) % 0xFFF_FFFF + 1
        self.free.append(index)
    }

    /// Appends the indices of the matching operations to `found`, in ascending order. The cost is proportional to the
    /// peak number of operations.
    ///
    /// `matches` must not change the operation. Its parameter is `inout` only because a borrowed operation would be
    /// copied, with all its references.
    func indices(into found: inout [Int], where matches: (inout Operation) -> Bool) {
        if self.count == 0 { return }
        for index in self.states.indices where self.isInUse(index) && matches(&self.operations[index]) {
            found.append(index)
        }
    }

    /// Whether any operation matches. As in `indices`, `matches` must not change the operation.
    func contains(where matches: (inout Operation) -> Bool) -> Bool {
        self.states.indices.contains { self.isInUse($0) && matches(&self.operations[$0]) }
    }

    /// The tags of all operations, in index order.
    var tags: [UInt64] { self.states.indices.filter { self.isInUse($0) }.map { self.tag($0) } }

    /// Calls `body` with each operation.
    func visit(_ body: (borrowing Operation) -> Void) {
        for index in self.states.indices where self.isInUse(index) { body(self.operations[index]) }
    }

    private func isInUse(_ index: Int) -> Bool { self.states[index] & Self.inUse != 0 }
}
