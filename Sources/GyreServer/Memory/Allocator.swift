import CProcess

/// Controls when freed memory is returned to the operating system.
package enum Allocator {
    /// Whether the process uses jemalloc, which `cluster/build` links. A plain `swift build` uses the C library's
    /// allocator.
    package static var isJemalloc: Bool { gyre_has_jemalloc() }

    /// From now on, returns memory ten seconds after it is freed, even if the process is idle.
    package static func returnUnusedMemoryInBackground() { gyre_return_unused_memory() }

    /// Returns all unused memory immediately.
    static func returnUnusedMemory() { gyre_return_unused_memory_now() }
}
