#include "allocator.h"

#include <stddef.h>
#include <stdint.h>

// Weak: cluster/build links jemalloc, and any other build does without.
int mallctl(const char *name, void *old, size_t *old_size, void *new, size_t new_size) __attribute__((weak));

// jemalloc(3): pieces of 8 MiB and more would go back to the system at once. Then each large value lies in new pages, and the faults keep the
// event loop from other clients for milliseconds.
// A memtable grows in blocks of 4 kB. By default each such block has a slab of its own, which takes 2,000 instructions to set up.
// The requests of one turn allocate and free their objects together, which overflows a thread's cache of the default size.
const char *malloc_conf = "oversize_threshold:0,slab_sizes:4096-4096:16,lg_tcache_nslots_mul:3,tcache_nslots_small_max:1024";

bool gyre_has_jemalloc(void) {
    return mallctl != NULL;
}

bool gyre_return_unused_memory(void) {
    if (!mallctl) return false;
    // jemalloc 5.3 makes its first arena before it goes by that option. Where the name is unknown, only time is lost.
    size_t never = SIZE_MAX;
    mallctl("arena.0.oversize_threshold", NULL, NULL, &never, sizeof never);
    // At run time: jemalloc(3) warns of the option that does it at the start.
    bool is_on = true;
    return mallctl("background_thread", NULL, NULL, &is_on, sizeof is_on) == 0;
}

void gyre_return_unused_memory_now(void) {
    // 4096 is MALLCTL_ARENAS_ALL.
    if (mallctl) mallctl("arena.4096.purge", NULL, NULL, NULL, 0);
}
