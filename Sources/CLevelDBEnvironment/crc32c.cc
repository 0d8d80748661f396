#include <string.h>

#include <array>

#include "include/environment.h"

#if defined(__aarch64__)
#include <arm_acle.h>
#include <asm/hwcap.h>
#include <sys/auxv.h>
#elif defined(__x86_64__)
#include <nmmintrin.h>
#endif

// CRC-32C with the processor's own instruction. Debian builds LevelDB without it, and its tables of bytes take a quarter of the time that
// a value of 100 KB costs.

namespace gyre {

#if defined(__x86_64__)
static bool hasInstruction() { return __builtin_cpu_supports("sse4.2"); }

__attribute__((target("sse4.2"))) static uint32_t quick(uint32_t crc, const uint8_t *bytes, size_t count) {
    uint64_t wide = crc;
    for (; count >= 8; bytes += 8, count -= 8) {
        uint64_t word;
        memcpy(&word, bytes, 8);
        wide = _mm_crc32_u64(wide, word);
    }
    crc = static_cast<uint32_t>(wide);
    for (; count > 0; bytes++, count--) crc = _mm_crc32_u8(crc, *bytes);
    return crc;
}
#elif defined(__aarch64__)
static bool hasInstruction() { return (getauxval(AT_HWCAP) & HWCAP_CRC32) != 0; }

__attribute__((target("+crc"))) static uint32_t quick(uint32_t crc, const uint8_t *bytes, size_t count) {
    for (; count >= 8; bytes += 8, count -= 8) {
        uint64_t word;
        memcpy(&word, bytes, 8);
        crc = __crc32cd(crc, word);
    }
    for (; count > 0; bytes++, count--) crc = __crc32cb(crc, *bytes);
    return crc;
}
#endif

/// For the few processors without.
static uint32_t plain(uint32_t crc, const uint8_t *bytes, size_t count) {
    static const std::array<uint32_t, 256> table = [] {
        std::array<uint32_t, 256> made{};
        for (uint32_t byte = 0; byte < 256; byte++) {
            uint32_t one = byte;
            for (int bit = 0; bit < 8; bit++) one = (one >> 1) ^ (0x82F63B78u & (0u - (one & 1)));
            made[byte] = one;
        }
        return made;
    }();
    for (; count > 0; bytes++, count--) crc = (crc >> 8) ^ table[(crc ^ *bytes) & 0xFF];
    return crc;
}

}  // namespace gyre

uint32_t gyre_crc32c(uint32_t crc, const void *bytes, size_t count) {
    static const auto extend = gyre::hasInstruction() ? gyre::quick : gyre::plain;
    return ~extend(~crc, static_cast<const uint8_t *>(bytes), count);
}

namespace leveldb::crc32c {

/// In place of the one in the archive: the linker takes what is there first.
uint32_t Extend(uint32_t crc, const char *data, size_t count);
uint32_t Extend(uint32_t crc, const char *data, size_t count) { return gyre_crc32c(crc, data, count); }

}  // namespace leveldb::crc32c
