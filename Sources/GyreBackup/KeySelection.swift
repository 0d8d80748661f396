import GyreBase
import GyreCausality
import GyreMessages
package import NIOCore

/// Which keys of a backup are meant; all of them unless something is set. Pure value.
package struct KeySelection: Sendable {
    /// Only keys of this bucket.
    package var bucket: ByteBuffer?
    /// Only these keys, and those that begin with one of `prefixes`.
    package var keys: Set<ByteBuffer>
    /// See `keys`.
    package var prefixes: [ByteBuffer]

    /// Joins the parts.
    package init(bucket: String? = nil, keys: [ByteBuffer] = [], prefixes: [String] = []) {
        self.bucket = bucket.map { ByteBuffer(string: $0) }
        self.keys = Set(keys)
        self.prefixes = prefixes.map { ByteBuffer(string: $0) }
    }

    /// Whether it leaves out keys of a bucket.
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

/// A backup has nothing of what was asked for, in words for a person.
package struct NotInBackup: Error, CustomStringConvertible {
    package let description: String
}

/// Some of many names for a sentence, sorted: `a, b and 3 more`.
package func someOf(_ names: some Sequence<String>) -> String {
    let (all, shown) = (names.sorted(), 12)
    return all.prefix(shown).joined(separator: ", ") + (all.count > shown ? " and \(all.count - shown) more" : "")
}
