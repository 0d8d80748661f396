#include "CAllocator.h"

#include <stddef.h>

// Weak: `build_release` in cluster/lib.sh links jemalloc, and any other build does without.
int mallctl(const char *name, void *old, size_t *old_size, void *new, size_t new_size) __attribute__((weak));

bool gyre_return_unused_memory(void) {
    // At run time: jemalloc(3) warns of the option that does it at the start.
    bool is_on = true;
    return mallctl && mallctl("background_thread", NULL, NULL, &is_on, sizeof is_on) == 0;
}
