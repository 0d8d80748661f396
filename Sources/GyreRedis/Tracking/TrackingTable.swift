import GyreBase
import GyreExecutor
import GyreMessages
import NIOCore

/// The keys that clients of this node have read and may have cached.
final class TrackingTable {
    private struct Entry {
        /// A copy of the name with its own storage.
        let name: ObjectName
        /// The version that all readers of the key have read.
        let version: KeyVersion
        let serial: UInt64
        var readers = OrderedObjectSet<Tracker>()
    }

    private struct Arrival {
        let name: ObjectName
        let serial: UInt64
    }

    private static let readerBytes = 64

    /// `tracking-table-max-keys`; 0 for no limit on the number of keys.
    var keysMax = 1_000_000
    /// The total number of key-reader pairs.
    private(set) var itemCount = 0
    private let bytesMax: Int
    private var entries: [ObjectName: Entry] = [:]
    /// The entries in the order of their creation, including some that were removed since.
    private var arrivals = CircularBuffer<Arrival>()
    private var arrivalBytes = 0
    private var serial: UInt64 = 0
    private var expiries = ExpirySchedule()
    private var reservation: Reservation

    init(memory: any Memory) {
        self.bytesMax = memory.most / 8
        self.reservation = Reservation(in: memory)
    }

    var keyCount: Int { self.entries.count }
    var hasExpiries: Bool { !self.expiries.isEmpty }

    func version(of name: ObjectName) -> KeyVersion? { self.entries[name]?.version }

    /// Adds a reader. If the key is already in the table, it must have the same `version`.
    func add(_ reader: Tracker, to name: ObjectName, version: KeyVersion, expiry: UInt64?) {
        let name = self.entries[name]?.name ?? self.addEntry(name.copied, version)
        invariant(self.entries[name]?.version == version, "readers of different versions share an entry")
        if let expiry { self.expiries.add(name, at: expiry) }
        guard reader.keys.insert(name).inserted else { return }
        self.entries[name]?.readers.append(reader)
        self.itemCount += 1
        self.reservation.bytes += Self.readerBytes
    }

    private func addEntry(_ name: ObjectName, _ version: KeyVersion) -> ObjectName {
        // The names of removed entries must not take more memory than half of the table.
        if self.arrivalBytes > self.reservation.bytes * 3 / 2 + Reservation.freeBytes {
            self.arrivals = self.arrivals.filter { self.entries[$0.name]?.serial == $0.serial }
            self.arrivalBytes = self.arrivals.reduce(0) { $0 + Self.bytes(of: $1.name) }
        }
        self.serial += 1
        self.entries[name] = Entry(name: name, version: version, serial: self.serial)
        self.arrivals.append(Arrival(name: name, serial: self.serial))
        self.arrivalBytes += Self.bytes(of: name)
        self.reservation.bytes += Self.bytes(of: name)
        return name
    }

    private static func bytes(of name: ObjectName) -> Int { name.key.readableBytes + 4 * Reservation.itemBytes }

    /// Removes a key, and returns its readers.
    func remove(_ name: ObjectName) -> OrderedObjectSet<Tracker> {
        guard let entry = self.entries.removeValue(forKey: name) else { return OrderedObjectSet() }
        self.expiries.remove(name)
        for reader in entry.readers { reader.keys.remove(name) }
        self.itemCount -= entry.readers.count
        self.reservation.bytes -= Self.bytes(of: name) + entry.readers.count * Self.readerBytes
        return entry.readers
    }

    func remove(_ reader: Tracker, from name: ObjectName) {
        guard reader.keys.remove(name) != nil else { return }
        self.entries[name]?.readers.remove(reader)
        self.itemCount -= 1
        self.reservation.bytes -= Self.readerBytes
        if self.entries[name]?.readers.isEmpty == true { _ = self.remove(name) }
    }

    func removeAll() {
        for entry in self.entries.values {
            for reader in entry.readers { reader.keys = [] }
        }
        self.entries = [:]
        self.arrivals = CircularBuffer()
        self.arrivalBytes = 0
        self.expiries = ExpirySchedule()
        self.itemCount = 0
        self.reservation.bytes = 0
    }

    /// Returns the keys that have expired. The caller must remove them from the table.
    func takeExpired(at time: WallTime) -> [ObjectName] { self.expiries.takeDue(at: time.milliseconds) }

    /// The oldest key, if the table exceeds a limit. The caller removes it.
    func takeExcess() -> ObjectName? {
        guard self.keysMax > 0 && self.entries.count > self.keysMax || self.reservation.bytes > self.bytesMax else {
            return nil
        }
        while let oldest = self.arrivals.popFirst() {
            self.arrivalBytes -= Self.bytes(of: oldest.name)
            if self.entries[oldest.name]?.serial == oldest.serial { return oldest.name }
        }
        return nil
    }
}
