import GyreBase
import GyreCausality
import GyreMessages
package import NIOCore

/// Selects keys of a backup. By default, all keys are selected.
package struct KeySelection: Sendable {
    /// If set, only keys in this bucket are selected.
    package var bucket: ByteBuffer?
    /// Exact keys to select. If this or `prefixes` is not empty, a key must match one of the two.
    package var keys: Set<ByteBuffer>
    /// Key prefixes to select, in addition to `keys`.
    package var prefixes: [ByteBuffer]

    package init(bucket: String? = nil, keys: [ByteBuffer] = [], prefixes: [String] = []) {
        self.bucket = bucket.map { ByteBuffer(string: $0) }
        self.keys = Set(keys)
        self.prefixes = prefixes.map { ByteBuffer(string: $0) }
    }

    /// Whether the selection names keys or prefixes, as opposed to whole buckets.
    var namesKeys: Bool { !self.keys.isEmpty || !self.prefixes.isEmpty }

    func has(bucket: ByteBuffer) -> Bool { self.bucket.map { $0 == bucket } ?? true }

    func has(_ name: ObjectName) -> Bool {
        guard self.has(bucket: name.bucket), !RestoreNote.isPage(name), name.bucket != SegmentID.bucket else {
            return false
        }
        return !self.namesKeys || self.keys.contains(name.key)
            || self.prefixes.contains { name.key.readableBytesView.starts(with: $0.readableBytesView) }
    }
}

/// The error for a backup that does not contain the requested keys or bucket.
package struct NotInBackup: Error, CustomStringConvertible {
    package let description: String
}

/// Formats names as a sorted list for a message, and shortens a long list: `a, b and 3 more`.
package func someOf(_ names: some Sequence<String>) -> String {
    let (all, shown) = (names.sorted(), 12)
    return all.prefix(shown).joined(separator: ", ") + (all.count > shown ? " and \(all.count - shown) more" : "")
}
