#include "arguments.h"

#include <stddef.h>

static int count = 0;
static char **words = NULL;

/// The words are kept here because Swift's `CommandLine` has none when /proc is missing, or when a preloaded library has changed the
/// environment: it looks for them on the stack, with the help of both. glibc hands `main`'s arguments to every constructor as well,
/// which is an extension of its own; Rust's standard library relies on it in the same way.
__attribute__((constructor)) static void keep(int argc, char **argv, char **environment) {
    (void)environment;
    count = argc;
    words = argv;
}

int gyre_argument_count(void) { return count; }

char **gyre_arguments(void) { return words; }
