public import GyreBase
import GyreCausality
import NIOCore

/// The listings of a `MemoryEngine`. It keeps no indexes, but derives their entries from the records.
extension MemoryEngine {
    /// Lists the objects in a range. An ordered listing includes staged records, because it must see all earlier
    /// writes.
    func list(_ range: ObjectRange) -> ObjectPage {
        var places = self.places(of: nil)
        if range.isOrdered {
            for (place, record) in self.overlay where place.target == nil && record != nil && self.durable[place] == nil
            {
                places.append(place)
            }
            places.sort { $0.name < $1.name }
        }
        let wanted = places.filter { place in
            range.runs.contains { $0.contains(place.name.token) }
                && range.after.map { $0 < place.name } ?? true
        }
        let stored = wanted.map { place -> (ObjectName, StoredRecord) in
            guard range.isOrdered, let record = self.overlay[place] else {
                return (place.name, self.storedRecord(place))
            }
            return (place.name, record.map(StoredRecord.present) ?? .absent)
        }
        return ObjectPage(
            stored, range.countMax, range.bytesMax, range.shape, overBefore: range.overBefore,
            readBytesMax: range.readBytesMax)
    }

    /// Lists tombstones or expired objects by a full scan. It includes staged records, as the reply waits for the sync.
    func endings(_ range: EndingRange) -> ObjectPage {
        var found: [(ending: Ending, name: ObjectName, stored: StoredRecord)] = []
        var behind: [(ending: Ending, name: ObjectName)] = []
        func look(_ name: ObjectName, _ stored: StoredRecord) {
            guard case .present(let record) = stored else { return }
            let own = range.isOfTombstones && Siblings.hideNumbers(record.body) ? .deleted : Ending(of: record)
            for case let ending? in [own, Ending(ofFieldsIn: record)] {
                if range.contains(name, ending) { return found.append((ending, name, stored)) }
                guard case .passed(let place, _, _) = range, place.isReached(by: name, ending) else { continue }
                behind.append((ending, name))
            }
        }
        for place in self.durable.keys where place.target == nil && self.overlay[place] == nil {
            look(place.name, self.storedRecord(place))
        }
        for (place, record) in self.overlay where place.target == nil {
            if let record { look(place.name, .present(record)) }
        }
        found.sort { ($0.ending, $0.name) < ($1.ending, $1.name) }
        var page = ObjectPage(found.map { ($0.name, $0.stored) }, range.countMax, .max, range.shape)
        page.nextEnding = behind.min { $0 < $1 }.map { EndingPlace($0.ending, $0.name) }
        if let next = page.next { page.nextEnding = EndingPlace(found[page.entries.count].ending, next) }
        return page
    }

    /// The first `countMax` entries of a sorted index, without those that damage has taken.
    public func entries(in range: IndexRange, countMax: Int) -> IndexPage {
        let names = self.durable.keys.filter { $0.target == nil && $0.name.bucket == range.bucket }.map(\.name)
        let entries = names.filter { !self.lostEntries.contains($0) }
            .flatMap { SortedIndex.entries(of: $0, self.storedRecord($0)) }
            .filter { $0.index == range.index && range.contains($0.entry.position) }
            .map(\.entry)
            .sorted { range.reaches($0.position, before: $1.position) }
        return IndexPage(entries: Array(entries.prefix(countMax)), isCutOff: entries.count > countMax)
    }
}
