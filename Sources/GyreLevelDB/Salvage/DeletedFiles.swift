import GyreSystem

/// The deleted files of a store that have yet to be written again. The node must not restart while there are any.
struct DeletedFiles {
    private var files: [String: DeletedFile] = [:]
    /// The files whose failure has been reported.
    private var reported: Set<String> = []

    var isEmpty: Bool { self.files.isEmpty }

    /// Keeps a missing file of the store open. Returns false if its contents are gone.
    mutating func keep(_ name: String, of store: String) -> Bool {
        if self.files[name] == nil { self.files[name] = DeletedFile("\(store)/\(name)") }
        return self.files[name] != nil
    }

    /// Writes the files that are still needed. A failure, as on a full disk, is retried by the next call.
    mutating func restore(where isNeeded: (String) -> Bool) -> [StoreAlarm] {
        var alarms: [StoreAlarm] = []
        self.files = self.files.filter { isNeeded($0.key) }
        for (name, file) in self.files.sorted(by: { $0.key < $1.key }) {
            do {
                try file.restore()
                self.files[name] = nil
                alarms.append(.fileRestored(name))
            } catch {
                if self.reported.insert(name).inserted { alarms.append(.fileUnsaved(name, reason: error.description)) }
            }
        }
        return alarms
    }
}
