import GyreBase
import GyreCausality
import GyreExecutor
import NIOCore

/// Reads strings for a command that may name a key many times.
///
/// `KeyState.string()` copies a large string, so repeated calls could exhaust the memory before the size of the reply is
/// checked. The keys must not change while the reader is in use.
struct StringReader {
    private var largeStrings: [ObjectName: ByteBuffer] = [:]

    mutating func read(_ key: KeyState) throws(KeyError) -> ByteBuffer? {
        guard key.bytes > StringJournal.thresholdBytes else { return try key.string() }
        if let string = self.largeStrings[key.name] { return string }
        let string = try key.string()
        self.largeStrings[key.name] = string
        return string
    }
}
