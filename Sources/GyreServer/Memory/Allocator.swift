import CAllocator

/// Controls when freed memory is returned to the operating system.
package enum Allocator {
    /// `cluster/build` links jemalloc. A plain `swift build` uses the allocator of the C library.
    package static var isJemalloc: Bool { gyre_has_jemalloc() }

    /// From now on, returns memory ten seconds after it is freed, even if the process is idle.
    package static func returnUnusedMemoryInBackground() { gyre_return_unused_memory() }

    /// Returns all unused memory immediately.
    static func returnUnusedMemory() { gyre_return_unused_memory_now() }
}
