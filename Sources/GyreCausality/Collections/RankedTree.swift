/// What lies in a `RankedTree`, in the order of a key.
protocol Keyed: Sendable {
    associatedtype Key: Sendable
    var key: Key { get }
    /// Has the order of keys, where two differ in it. Lies in the element, so that a search follows no pointer to the bytes of a key.
    var outline: UInt128 { get }
}

/// Elements in an order that the caller keeps, found by key or by rank. A B-tree of arrays: a change of a copy copies one path and shares the
/// rest, so a command works on a copy of a large collection at the price of a small one.
///
/// A node is removed when it becomes empty, and nodes that become small are not joined. Pure value.
struct RankedTree<Element: Keyed>: Sendable {
    private static var widthMax: Int { 16 }
    /// The width of the nodes of a new tree, which leaves room for insertions.
    static var initialWidth: Int { self.widthMax * 3 / 4 }

    /// A leaf has elements, and any other node children, none of them empty.
    private var elements: [Element] = []
    private var children: [RankedTree] = []
    private var firstKey: Element.Key?
    private var firstOutline: UInt128 = 0
    private(set) var count = 0

    /// Takes elements that are in order.
    init(_ sorted: [Element] = []) {
        guard sorted.count > Self.widthMax else {
            (self.elements, self.count) = (sorted, sorted.count)
            self.noteFirst()
            return
        }
        self = RankedTree(leaves: Self.runs(sorted))
    }

    /// Takes sorted elements that are already divided into leaves, and does not copy them.
    init(leaves: [[Element]]) {
        precondition(leaves.allSatisfy { (1...Self.widthMax).contains($0.count) })
        var level = leaves.map { RankedTree($0) }
        while level.count > 1 { level = Self.runs(level).map { RankedTree(children: $0) } }
        self = level.first ?? RankedTree()
    }

    private init(children: [RankedTree]) {
        self.children = children
        self.noteFirst()
        self.count = children.reduce(0) { $0 + $1.count }
    }

    private mutating func noteFirst() {
        if !self.children.isEmpty {
            (self.firstKey, self.firstOutline) = (self.children[0].firstKey, self.children[0].firstOutline)
        } else if !self.elements.isEmpty {
            (self.firstKey, self.firstOutline) = (self.elements[0].key, self.elements[0].outline)
        }
    }

    /// Divides an array into parts of `initialWidth`.
    static func runs<Part>(_ all: [Part]) -> [[Part]] {
        let width = self.initialWidth
        return stride(from: 0, to: all.count, by: width).map { Array(all[$0..<min(all.count, $0 + width)]) }
    }

    /// How many elements at the front `isBefore` holds for; it holds for none behind them. With an `outline` it is asked only of those that have
    /// the same.
    func rank(near outline: UInt128? = nil, _ isBefore: (Element.Key) -> Bool) -> Int {
        withUnsafePointer(to: self) { Self.rank(in: $0, near: outline, isBefore) }
    }

    // Searches go by pointers, since a copy of a node would touch the memory of its first key. They count outlines instead of halving: the
    // processor then fetches all of a node at once, where each step of halving would wait for memory by itself.
    private static func rank(
        in node: UnsafePointer<RankedTree>, near outline: UInt128?, _ isBefore: (Element.Key) -> Bool
    ) -> Int {
        node.pointee.children.withUnsafeBufferPointer { children in
            guard !children.isEmpty, let base = children.baseAddress else {
                return node.pointee.elements.withUnsafeBufferPointer { elements in
                    let ties = Self.ties(with: outline, in: elements.indices) { elements[$0].outline }
                    return ties.firstPlace { !isBefore(elements[$0].key) }
                }
            }
            let ties = Self.ties(with: outline, in: 1..<children.count) { base[$0].firstOutline }
            let index = ties.firstPlace { base[$0].firstKey.map(isBefore) != true } - 1
            var before = 0
            for earlier in 0..<index { before &+= base[earlier].count }
            return before + Self.rank(in: base + index, near: outline, isBefore)
        }
    }

    /// The places that `outline` does not tell apart.
    @inline(__always)
    private static func ties(with outline: UInt128?, in range: Range<Int>, _ at: (Int) -> UInt128) -> Range<Int> {
        guard let outline else { return range }
        var low = range.lowerBound
        for index in range { low &+= at(index) < outline ? 1 : 0 }
        var high = low
        while high < range.upperBound, at(high) == outline { high += 1 }
        return low..<high
    }

    subscript(rank: Int) -> Element { withUnsafePointer(to: self) { Self.element(of: $0, at: rank) } }

    private static func element(of node: UnsafePointer<RankedTree>, at rank: Int) -> Element {
        node.pointee.children.withUnsafeBufferPointer { children in
            guard !children.isEmpty, let base = children.baseAddress else { return node.pointee.elements[rank] }
            let (index, rest) = Self.child(of: children, at: rank)
            return Self.element(of: base + index, at: rest)
        }
    }

    /// Shows those of some ranks in order, until `body` answers false; then this does too.
    @discardableResult
    func forEach(_ ranks: Range<Int>, _ body: (Element) -> Bool) -> Bool {
        if self.children.isEmpty { return self.elements[ranks.clamped(to: self.elements.indices)].allSatisfy(body) }
        var start = 0
        for index in self.children.indices where start < ranks.upperBound {
            let end = start + self.children[index].count
            if end > ranks.lowerBound,
                !self.children[index].forEach(ranks.lowerBound - start..<ranks.upperBound - start, body)
            {
                return false
            }
            start = end
        }
        return true
    }

    /// Shows all in order, where they lie: a copy of each would count its references up and down.
    func visit(_ body: (UnsafePointer<Element>) -> Void) {
        self.elements.withUnsafeBufferPointer { elements in
            guard let base = elements.baseAddress else { return }
            for index in elements.indices { body(base + index) }
        }
        for child in self.children { child.visit(body) }
    }

    subscript(ranks: Range<Int>) -> [Element] {
        var found: [Element] = []
        found.reserveCapacity(min(ranks.count, self.count))
        self.forEach(ranks) { element in
            found.append(element)
            return true
        }
        return found
    }

    var all: [Element] { self.children.isEmpty ? self.elements : self[0..<self.count] }

    private var leaves: [[Element]] { self.children.isEmpty ? [self.elements] : self.children.flatMap(\.leaves) }

    /// The keys that only one tree has, or whose elements differ. `precedes` must be the order of both trees.
    func keys(
        differingFrom other: RankedTree, precedes: (Element, Element) -> Bool, areSame: (Element, Element) -> Bool
    ) -> [Element.Key] {
        var keys: [Element.Key] = []
        var remaining = other.leaves.joined().makeIterator()
        var next = remaining.next()
        self.visit { local in
            while let theirs = next, !precedes(local.pointee, theirs) {
                next = remaining.next()
                if precedes(theirs, local.pointee) {
                    keys.append(theirs.key)
                } else if areSame(local.pointee, theirs) {
                    return
                }
            }
            keys.append(local.pointee.key)
        }
        while let theirs = next {
            keys.append(theirs.key)
            next = remaining.next()
        }
        return keys
    }

    /// Puts an element in the place of one with the same key.
    mutating func replace(at rank: Int, with element: Element) {
        // The bytes of the old key may be the last reference to an entry that its journal has dropped.
        if rank == 0 { self.firstKey = element.key }
        guard !self.children.isEmpty else {
            self.elements[rank] = element
            return
        }
        let (index, rest) = Self.child(of: self.children, at: rank)
        self.children[index].replace(at: rest, with: element)
    }

    mutating func insert(_ element: Element, at rank: Int) {
        if let upper = self.insertBelow(element, at: rank) { self = RankedTree(children: [self, upper]) }
    }

    /// Returns the upper half of a node that has become too wide.
    private mutating func insertBelow(_ element: Element, at rank: Int) -> RankedTree? {
        self.count += 1
        if rank == 0 { (self.firstKey, self.firstOutline) = (element.key, element.outline) }
        let half = Self.widthMax / 2
        let upper: RankedTree
        if self.children.isEmpty {
            self.elements.insert(element, at: rank)
            guard self.elements.count > Self.widthMax else { return nil }
            upper = RankedTree(Array(self.elements[half...]))
            self.elements = Array(self.elements[..<half])
        } else {
            let (index, rest) = Self.child(of: self.children, at: rank)
            guard let split = self.children[index].insertBelow(element, at: rest) else { return nil }
            self.children.insert(split, at: index + 1)
            guard self.children.count > Self.widthMax else { return nil }
            upper = RankedTree(children: Array(self.children[half...]))
            self.children = Array(self.children[..<half])
        }
        self.count -= upper.count
        return upper
    }

    mutating func remove(at rank: Int) {
        self.count -= 1
        if self.children.isEmpty {
            self.elements.remove(at: rank)
        } else {
            let (index, rest) = Self.child(of: self.children, at: rank)
            self.children[index].remove(at: rest)
            if self.children[index].count == 0 { self.children.remove(at: index) }
        }
        if rank == 0 { self.noteFirst() }
    }

    /// The child that has a rank, and the rank there; the last one for the end.
    private static func child(of children: [RankedTree], at rank: Int) -> (index: Int, rank: Int) {
        children.withUnsafeBufferPointer { self.child(of: $0, at: rank) }
    }

    private static func child(of children: UnsafeBufferPointer<RankedTree>, at rank: Int) -> (index: Int, rank: Int) {
        var (index, rest) = (0, rank)
        while index < children.count - 1, rest >= children[index].count {
            rest &-= children[index].count
            index &+= 1
        }
        return (index, rest)
    }
}

extension Range<Int> {
    /// Where `isPast` begins to hold, which it does from there to the end.
    @inline(__always)
    func firstPlace(where isPast: (Int) -> Bool) -> Int {
        var (low, high) = (self.lowerBound, self.upperBound)
        while low < high {
            let middle = (low + high) / 2
            if isPast(middle) { high = middle } else { low = middle + 1 }
        }
        return low
    }
}
