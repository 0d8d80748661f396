/// An element of a `RankedTree`, ordered by its key.
protocol Keyed: Sendable {
    associatedtype Key: Sendable
    var key: Key { get }
    /// A fixed-size prefix of the key. If two outlines differ, they order like their keys. It is stored inline, so that
    /// a search need not follow a pointer to the key's bytes.
    var outline: UInt128 { get }
}

/// A persistent B-tree whose elements are found by key or by rank. The caller keeps the elements in order.
///
/// Changing a copy duplicates one path and shares the rest, so a command can cheaply work on a copy of a large
/// collection. Empty nodes are removed, but underfull nodes are not merged.
struct RankedTree<Element: Keyed>: Sendable {
    private static var widthMax: Int { 16 }
    /// The number of elements or children per node in a new tree. It is below the maximum, to leave room for
    /// insertions.
    static var initialWidth: Int { self.widthMax * 3 / 4 }

    /// A leaf has elements. An inner node has children, none of which is empty.
    private var elements: [Element] = []
    private var children: [RankedTree] = []
    private var firstKey: Element.Key?
    private var firstOutline: UInt128 = 0
    private(set) var count = 0

    /// Builds a tree from sorted elements.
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

    /// The number of leading elements that satisfy `isBefore`. No later element may satisfy it. If `outline` is given,
    /// `isBefore` is called only for elements with that outline.
    func rank(near outline: UInt128? = nil, _ isBefore: (Element.Key) -> Bool) -> Int {
        withUnsafePointer(to: self) { Self.rank(in: $0, near: outline, isBefore) }
    }

    // The search uses pointers, because copying a node would touch the memory of its first key. It scans the outlines
    // linearly, which lets the processor fetch a whole node at once. A binary search would wait for memory at each
    // step.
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

    /// The indexes in `range` whose key prefix equals `outline`, or the whole range if `outline` is nil.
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

    /// Calls `body` for the elements at `ranks`, in order. Stops and returns false if `body` returns false.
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

    /// Calls `body` with a pointer to each element, in order. This avoids the reference counting of copies.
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

    /// Replaces the element at `rank`. The new element must have the same key.
    mutating func replace(at rank: Int, with element: Element) {
        // Replace the cached key too, because the old key may keep a dropped journal entry in memory.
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

    /// Inserts into this subtree. If the node becomes too wide, splits it and returns the upper half.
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

    /// The child that contains `rank`, and the rank within that child. The rank past the end maps to the last child.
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
    /// The first index that satisfies `isPast`, by binary search. All later indexes must satisfy it too.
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
