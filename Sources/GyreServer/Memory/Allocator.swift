import CAllocator

/// When memory that was freed goes back to the system.
package enum Allocator {
    /// `cluster/build` links jemalloc. A plain `swift build` uses the allocator of the C library.
    package static var isJemalloc: Bool { gyre_has_jemalloc() }

    /// After ten seconds from now on, also in a process that is idle.
    package static func returnUnusedMemoryInBackground() { gyre_return_unused_memory() }

    /// What is unused now.
    static func returnUnusedMemory() { gyre_return_unused_memory_now() }
}
