/// Hashes a word for a `Dictionary` or `Set` with that table's random `seed`.
///
/// Keys that every request looks up implement `_rawHashValue(seed:)` with this function, which takes about a tenth of
/// the instructions of the standard library's SipHash. To hash several words, pass each result as the next seed.
@inlinable
public func tableHash(_ word: UInt64, seed: Int) -> Int {
    let product = (word ^ UInt64(truncatingIfNeeded: seed)).multipliedFullWidth(by: 0x9E37_79B9_7F4A_7C15)
    return Int(truncatingIfNeeded: product.high ^ product.low)
}
