// The inlined form of Debian's libxxhash-dev: no run-time library, and the compiler sees through every call.
#ifndef GYRE_CXXHASH_H
#define GYRE_CXXHASH_H

#include <stddef.h>
#include <stdint.h>

/// XXH3, 64 bits, of `length` bytes at `bytes` (which may be null when `length` is 0), with `seed`.
uint64_t gyre_xxh3_64(const void *bytes, size_t length, uint64_t seed);

/// XXH128 of bytes that come in pieces, as the program `xxh128sum` prints it: `begin` is null when there is no memory, and what it
/// gives is for the other three.
void *gyre_xxh128_begin(void);
void gyre_xxh128_add(void *state, const void *bytes, size_t length);
void gyre_xxh128_get(const void *state, uint8_t hash[16]);
void gyre_xxh128_free(void *state);

/// `gyre_xxh3_64` of bytes that arrive in pieces. `begin` returns null if there is no memory.
void *gyre_xxh3_64_begin(uint64_t seed);
void gyre_xxh3_64_add(void *state, const void *bytes, size_t length);
uint64_t gyre_xxh3_64_get(const void *state);
void gyre_xxh3_64_free(void *state);

#endif
