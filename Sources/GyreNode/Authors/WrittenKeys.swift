import GyreBase

/// A Bloom filter of keys. Until the first `reset`, it uses no memory and `mayContain` is true for every key.
struct WrittenKeys {
    /// The filter takes 2 MiB. With 100,000 keys, about one lookup in 20,000 is a false positive.
    private static let wordCount = 1 << 18

    private var words: [UInt64] = []

    var isRecording: Bool { !self.words.isEmpty }

    mutating func reset() { self.words = [UInt64](repeating: 0, count: Self.wordCount) }

    mutating func insert(_ token: Token) {
        guard self.isRecording else { return }
        let (index, mask) = Self.position(of: token)
        self.words[index] |= mask
    }

    func mayContain(_ token: Token) -> Bool {
        guard self.isRecording else { return true }
        let (index, mask) = Self.position(of: token)
        return self.words[index] & mask == mask
    }

    private static func position(of token: Token) -> (index: Int, mask: UInt64) {
        var bits = token.rawValue
        var mask: UInt64 = 0
        for _ in 0..<5 {
            mask |= 1 << (bits & 63)
            bits >>= 6
        }
        return (Int(bits) % Self.wordCount, mask)
    }
}
