/// Distinct objects in the order of their insertion. Inserting and removing take amortized constant time.
public struct OrderedObjectSet<Element: AnyObject>: Sequence {
    /// Up to this many slots are searched without an index.
    private static var searchedMax: Int { 8 }

    /// A removed object leaves an empty slot, until more than half of the slots are empty.
    private var slots: [Element?] = []
    /// The first slot that is not empty.
    private var start = 0
    /// The slot of each object. Most sets never need this index, so it is built only when a removal needs it.
    private var places: [ObjectIdentifier: Int]?
    /// The number of objects.
    public private(set) var count = 0

    /// Creates an empty set.
    public init() {}

    /// Whether the set has no objects.
    public var isEmpty: Bool { self.count == 0 }
    /// The object that was inserted first.
    public var first: Element? { self.isEmpty ? nil : self.slots[self.start] }

    /// Adds an object, which must not be in the set.
    public mutating func append(_ element: Element) {
        self.places?[ObjectIdentifier(element)] = self.slots.count
        self.slots.append(element)
        self.count += 1
    }

    /// Removes an object if it is in the set.
    public mutating func remove(_ element: Element) {
        guard let place = self.takePlace(of: element) else { return }
        self.slots[place] = nil
        self.count -= 1
        if self.count * 2 < self.slots.count {
            self.slots = self.slots.filter { $0 != nil }
            self.start = 0
            self.places = nil
        } else {
            while self.slots[self.start] == nil { self.start += 1 }
        }
    }

    private mutating func takePlace(of element: Element) -> Int? {
        guard self.slots.count > Self.searchedMax else { return self.slots.firstIndex { $0 === element } }
        if self.places == nil {
            var places = [ObjectIdentifier: Int](minimumCapacity: self.count)
            for case (let place, let object?) in self.slots.enumerated() { places[ObjectIdentifier(object)] = place }
            self.places = places
        }
        return self.places?.removeValue(forKey: ObjectIdentifier(element))
    }

    /// Iterates over the objects that are in the set now.
    public func makeIterator() -> some IteratorProtocol<Element> {
        self.slots[self.start...].lazy.compactMap { $0 }.makeIterator()
    }
}
