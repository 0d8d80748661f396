/// An array that stores its first element inline, for lists that usually have one element. It allocates memory only for
/// a second element.
public struct SmallArray<Element>: RandomAccessCollection, ExpressibleByArrayLiteral {
    @usableFromInline var head: Element?
    /// The elements after the first. It is empty or nil if `head` is nil.
    @usableFromInline var tail: [Element]?

    @inlinable
    public init() {}

    @inlinable
    public init(_ elements: some Sequence<Element>) {
        for element in elements { self.append(element) }
    }

    @inlinable
    public init(arrayLiteral elements: Element...) { self.init(elements) }

    @inlinable
    public var startIndex: Int { 0 }

    @inlinable
    public var endIndex: Int { self.isEmpty ? 0 : 1 + (self.tail?.count ?? 0) }

    @inlinable
    public var isEmpty: Bool { self.head == nil }

    @inlinable
    public var first: Element? { self.head }

    @inlinable
    public subscript(index: Int) -> Element {
        get {
            guard let element = index == 0 ? self.head : self.tail?[index - 1] else {
                preconditionFailure("index out of range")
            }
            return element
        }
        set {
            precondition(self.indices.contains(index), "index out of range")
            if index == 0 { self.head = newValue } else { self.tail?[index - 1] = newValue }
        }
    }

    @inlinable
    public mutating func append(_ element: Element) { self.insert(element, at: self.endIndex) }

    @inlinable
    public mutating func insert(_ element: Element, at index: Int) {
        precondition(index >= 0 && index <= self.endIndex, "index out of range")
        guard let head = self.head else {
            self.head = element
            return
        }
        if self.tail == nil { self.tail = [] }
        if index == 0 {
            self.tail?.insert(head, at: 0)
            self.head = element
        } else {
            self.tail?.insert(element, at: index - 1)
        }
    }

    @inlinable
    public mutating func remove(at index: Int) {
        precondition(self.indices.contains(index), "index out of range")
        if index > 0 {
            self.tail?.remove(at: index - 1)
        } else {
            self.head = self.endIndex > 1 ? self.tail?.removeFirst() : nil
        }
    }

    /// Removes the matching elements. `shouldRemove` is not called in the order of the elements.
    @inlinable
    public mutating func removeAll(where shouldRemove: (Element) -> Bool) {
        self.tail?.removeAll(where: shouldRemove)
        if let head = self.head, shouldRemove(head) { self.remove(at: 0) }
    }
}

extension SmallArray: Sendable where Element: Sendable {}

extension SmallArray: Equatable where Element: Equatable {
    @inlinable
    public static func == (a: Self, b: Self) -> Bool { a.elementsEqual(b) }
}

extension SmallArray: Hashable where Element: Hashable {
    @inlinable
    public func hash(into hasher: inout Hasher) {
        hasher.combine(self.count)
        for element in self { hasher.combine(element) }
    }
}
