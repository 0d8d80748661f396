import GyreBase
import GyreRing

/// The nodes that one operation uses: the owners of a key in order of preference, with a fallback for each unreachable
/// owner if one is available (sloppy quorum, Dynamo §4.6).
///
/// A slot, also called a place, is the position of an owner, from 0 to N − 1. A fallback takes the slot of its owner.
/// During a ring change, a write uses the owners in both rings, and those in the read ring come first.
struct ReplicaSet {
    /// The owners, in order of preference.
    let owners: ArraySlice<NodeID>
    /// The fallback for each slot. The array is empty in the usual case of no fallbacks, so the set is cheap to move.
    private var fallbacks: [NodeID] = []
    /// The slots that have a fallback.
    private(set) var replaced = SlotSet()
    /// During a ring change, the slots of the owners in the read ring and in the other ring.
    private(set) var lists: (SlotSet, SlotSet)?

    /// Creates a set without fallbacks.
    init(owners: ArraySlice<NodeID>) { self.owners = owners }

    /// Creates a set of the owners in the read ring, followed by the nodes that are owners only in the other ring.
    init(owners: ArraySlice<NodeID>, andAlso others: ArraySlice<NodeID>) {
        let newcomers = others.filter { !owners.contains($0) }
        guard !newcomers.isEmpty || others.count != owners.count else {
            self.owners = owners
            return
        }
        let all = (Array(owners) + newcomers)[...]
        self.owners = all
        var second = SlotSet()
        for (place, node) in all.enumerated() where others.contains(node) { second.insert(place) }
        self.lists = (SlotSet(first: owners.count), second)
    }

    /// Creates a set with the fallbacks of the ring's preference list.
    init(owners: ArraySlice<NodeID>, _ list: PreferenceList) {
        self.owners = owners
        for slot in list.slots {
            guard case .fallback(let node, let owner) = slot, let place = self.owners.slot(of: owner) else { continue }
            self.replace(place, by: node)
        }
    }

    /// The slots of the owners in the read ring.
    var readPlaces: SlotSet { self.lists?.0 ?? self.all }
    /// Counts `places` among the owners of each ring, and returns the smaller count.
    func count(_ places: SlotSet) -> Int {
        guard let lists = self.lists else { return places.count }
        return min(places.intersection(lists.0).count, places.intersection(lists.1).count)
    }
    var all: SlotSet { SlotSet(first: self.owners.count) }
    /// The slots that are served by an owner rather than a fallback.
    var primaries: SlotSet { self.all.subtracting(self.replaced) }

    /// Makes `node` the fallback for the owner at `place`.
    mutating func replace(_ place: Int, by node: NodeID) {
        if self.fallbacks.isEmpty { self.fallbacks = Array(self.owners) }
        self.fallbacks[place] = node
        self.replaced.insert(place)
    }

    /// The slot of an owner or a fallback. A late answer from a replaced owner still counts for its slot.
    func place(of node: NodeID) -> Int? {
        if let place = self.owners.slot(of: node) { return place }
        for place in self.replaced where self.fallbacks[place] == node { return place }
        return nil
    }

    /// The slots whose nodes are reachable.
    func reachablePlaces(_ isReachable: (NodeID) -> Bool) -> SlotSet {
        var places = SlotSet()
        for place in self.all where isReachable(self.node(at: place)) { places.insert(place) }
        return places
    }

    /// Whether `places` contains a majority of the owners and at least `overlap` of them. Such a set intersects every
    /// other such set and every acknowledged write. During a ring change, this must be true in both rings.
    func suffices(_ places: SlotSet, overlap: Needed) -> Bool {
        func suffices(in list: SlotSet, _ overlap: Int) -> Bool {
            places.intersection(list).count >= max(list.count / 2 + 1, min(overlap, list.count))
        }
        return self.lists.map { suffices(in: $0.0, overlap.ofRead) && suffices(in: $0.1, overlap.ofOther) }
            ?? suffices(in: self.all, overlap.most)
    }

    /// The node that serves `place`: its fallback if it has one, and otherwise its owner.
    func node(at place: Int) -> NodeID {
        self.replaced.contains(place) ? self.fallbacks[place] : self.owners.node(at: place)
    }

    /// The owner that a hint at `place` is for, or nil if the slot has no fallback.
    func target(at place: Int) -> NodeID? {
        self.replaced.contains(place) ? self.owners.node(at: place) : nil
    }
}
