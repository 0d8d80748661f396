#pragma once
#include <stdbool.h>

/// The program allocates with jemalloc. glibc keeps what a burst has freed, and is slow where one thread frees what another has allocated, as
/// with each request to the disk.

/// Whether jemalloc is linked or preloaded.
bool gyre_has_jemalloc(void);

/// Lets threads of the allocator give the system back what was unused for ten seconds, also while nothing is allocated; false where it cannot.
bool gyre_return_unused_memory(void);

/// Gives the system back what is unused now.
void gyre_return_unused_memory_now(void);
