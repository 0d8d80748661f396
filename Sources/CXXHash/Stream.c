#include "CXXHash.h"

#define XXH_INLINE_ALL
#include <xxhash.h>

void *gyre_xxh128_begin(void) {
    XXH3_state_t *state = XXH3_createState();
    if (state != NULL) XXH3_128bits_reset(state);
    return state;
}

void gyre_xxh128_add(void *state, const void *bytes, size_t length) { XXH3_128bits_update(state, bytes, length); }

void gyre_xxh128_get(const void *state, uint8_t hash[16]) {
    XXH128_canonical_t canonical;
    XXH128_canonicalFromHash(&canonical, XXH3_128bits_digest(state));
    for (int place = 0; place < 16; place++) hash[place] = canonical.digest[place];
}

void gyre_xxh128_free(void *state) { XXH3_freeState(state); }

void *gyre_xxh3_64_begin(uint64_t seed) {
    XXH3_state_t *state = XXH3_createState();
    if (state != NULL) XXH3_64bits_reset_withSeed(state, seed);
    return state;
}

void gyre_xxh3_64_add(void *state, const void *bytes, size_t length) { XXH3_64bits_update(state, bytes, length); }

uint64_t gyre_xxh3_64_get(const void *state) { return XXH3_64bits_digest(state); }

void gyre_xxh3_64_free(void *state) { XXH3_freeState(state); }
