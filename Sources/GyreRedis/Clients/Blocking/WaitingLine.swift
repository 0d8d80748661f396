/// The clients that are blocked on one key, in the order of their arrival.
///
/// Every pop consults the line, so clients are found by binary search.
struct WaitingLine {
    private(set) var clients: [BlockedClient] = []
    /// The clients that have checked their keys and found nothing.
    private var waited: [BlockedClient] = []
    /// The clients in `waited` that may be announced to other nodes.
    private var announceable: [BlockedClient] = []
    /// All clients with a lower serial number have already been woken during their current check of the keys.
    private var wokenEnd: UInt64 = 0

    /// The client that other nodes are told about.
    var announced: BlockedClient? { self.announceable.first }

    mutating func add(_ client: BlockedClient) { self.clients.insertInOrder(client) }

    mutating func remove(_ client: BlockedClient) {
        self.clients.removeInOrder(client)
        self.waited.removeInOrder(client)
        self.announceable.removeInOrder(client)
    }

    mutating func noteWait(of client: BlockedClient, isAnnounceable: Bool) {
        self.waited.insertInOrder(client)
        if isAnnounceable { self.announceable.insertInOrder(client) }
    }

    mutating func noteLook(of client: BlockedClient) { self.wokenEnd = min(self.wokenEnd, client.serial) }

    /// Returns how many of the clients before `client` have checked their keys and found nothing.
    func waitedCount(before client: BlockedClient) -> Int { self.waited.count(below: client.serial) }

    /// Returns those of the first `count` clients that precede `client` and began to wait no later than `sinceMax`.
    /// Clients at the front that are already woken are omitted.
    mutating func selectToWake(_ count: Int, before client: BlockedClient?, sinceMax: UInt64) -> [BlockedClient] {
        let end = min(count, client.flatMap { self.clients.place(of: $0) } ?? self.clients.count)
        var start = min(end, self.clients.count(below: self.wokenEnd))
        while start < end, self.clients[start].isWoken {
            self.wokenEnd = self.clients[start].serial + 1
            start += 1
        }
        return Array(self.clients[start..<end].prefix { $0.since <= sinceMax })
    }
}

/// Arrays of distinct clients that are sorted by serial number.
extension [BlockedClient] {
    fileprivate func count(below serial: UInt64) -> Int {
        var low = 0
        var high = self.count
        while low < high {
            let middle = (low + high) / 2
            if self[middle].serial < serial { low = middle + 1 } else { high = middle }
        }
        return low
    }

    fileprivate func place(of client: BlockedClient) -> Int? {
        let place = self.count(below: client.serial)
        return place < self.count && self[place] === client ? place : nil
    }

    fileprivate mutating func insertInOrder(_ client: BlockedClient) {
        guard let last = self.last, last.serial >= client.serial else { return self.append(client) }
        let place = self.count(below: client.serial)
        if self[place] !== client { self.insert(client, at: place) }
    }

    fileprivate mutating func removeInOrder(_ client: BlockedClient) {
        if let place = self.place(of: client) { self.remove(at: place) }
    }
}
