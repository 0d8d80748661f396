import CLevelDB
import Glibc
import GyreBase
import Synchronization

/// Statistics of the Bloom filters.
public struct FilterFigures: Hashable, Sendable {
    /// The number of filter checks since the store was opened.
    public let checks: UInt64
    /// Checks that ruled the key out. Each of them saved the read of a data block.
    public let negatives: UInt64
    /// Checks that reported a possible match for a key that was absent. This is an estimate, because concurrent lookups
    /// may count each other's checks.
    public let falsePositives: UInt64
}

/// Adapts `BloomFilter` to LevelDB's filter policy interface, and counts the checks.
///
/// LevelDB passes user keys, because its own wrapper strips the sequence numbers from internal keys. All reading
/// threads and LevelDB's compaction thread call the policy, so the counters are atomic and everything else is
/// immutable.
final class FilterPolicy: Sendable {
    let checks = Atomic<UInt64>(0)
    let negatives = Atomic<UInt64>(0)
    let bitsPerKey: Int
    let probes: Int

    init(bitsPerKey: Int) {
        self.bitsPerKey = bitsPerKey
        self.probes = BloomFilter.probes(bitsPerKey: bitsPerKey)
    }

    /// Creates the C policy object, which retains `self` until LevelDB destroys it.
    func makePolicy() -> OpaquePointer? {
        leveldb_filterpolicy_create(
            Unmanaged.passRetained(self).toOpaque(),
            { state in
                if let state { Unmanaged<FilterPolicy>.fromOpaque(state).release() }
            },
            { state, keys, lengths, count, size in
                FilterPolicy.makeFilter(state, keys, lengths, count, size)
            },
            { state, key, length, filter, filterLength in
                guard let state, let key, let filter else { return 1 }
                let hash = BloomFilter.hash(UnsafeRawBufferPointer(start: key, count: length))
                let found = BloomFilter.mayContain(hash, in: UnsafeRawBufferPointer(start: filter, count: filterLength))
                Unmanaged<FilterPolicy>.fromOpaque(state)._withUnsafeGuaranteedRef { policy in
                    policy.checks.wrappingAdd(1, ordering: .relaxed)
                    if !found { policy.negatives.wrappingAdd(1, ordering: .relaxed) }
                }
                return found ? 1 : 0
            },
            { _ in UnsafeRawPointer(BloomFilter.name.utf8Start).assumingMemoryBound(to: CChar.self) }
        )
    }

    /// Returns a filter that is allocated with `calloc`. LevelDB frees it.
    private static func makeFilter(
        _ state: UnsafeMutableRawPointer?, _ keys: UnsafePointer<UnsafePointer<CChar>?>?,
        _ lengths: UnsafePointer<Int>?, _ count: Int32, _ size: UnsafeMutablePointer<Int>?
    ) -> UnsafeMutablePointer<CChar>? {
        guard let state, let size else { return nil }
        let policy = Unmanaged<FilterPolicy>.fromOpaque(state).takeUnretainedValue()
        let bytes = BloomFilter.byteCount(keys: Int(count), bitsPerKey: policy.bitsPerKey)
        guard let memory = calloc(bytes, 1) else { preconditionFailure("no memory for a filter of \(bytes) bytes") }
        let filter = UnsafeMutableRawBufferPointer(start: memory, count: bytes)
        BloomFilter.prepare(filter, probes: policy.probes)
        if let keys, let lengths {
            for index in 0..<Int(count) {
                let key = UnsafeRawBufferPointer(start: keys[index], count: lengths[index])
                BloomFilter.insert(BloomFilter.hash(key), into: filter)
            }
        }
        size.pointee = bytes
        return memory.assumingMemoryBound(to: CChar.self)
    }
}
