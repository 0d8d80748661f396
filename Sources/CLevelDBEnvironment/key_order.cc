// A faster `InternalKeyComparator::Compare`, which the linker substitutes (Package.swift). An insert into the memtable calls it about
// 25 times, and LevelDB's version makes a virtual call and calls memcmp each time.
//
// The order is part of LevelDB's file format: user keys ascending, then the trailing sequence number and type descending. Gyre opens
// every database with the default, bytewise comparator for user keys.

#include <endian.h>
#include <leveldb/slice.h>

#include <algorithm>
#include <cstdint>
#include <cstring>

namespace {

constexpr size_t kTrailerBytes = 8;

uint64_t word(const char *bytes) {
    uint64_t value;
    std::memcpy(&value, bytes, sizeof value);
    return value;
}

// Compares two keys whose first `offset` bytes are equal.
__attribute__((noinline)) int compare(const leveldb::Slice &a, const leveldb::Slice &b, size_t offset) {
    const size_t a_bytes = a.size() - kTrailerBytes;
    const size_t b_bytes = b.size() - kTrailerBytes;
    const size_t common = std::min(a_bytes, b_bytes);
    for (; offset + sizeof(uint64_t) <= common; offset += sizeof(uint64_t)) {
        const uint64_t x = word(a.data() + offset);
        const uint64_t y = word(b.data() + offset);
        if (x != y) return be64toh(x) < be64toh(y) ? -1 : 1;
    }
    for (; offset < common; offset++) {
        const auto x = static_cast<unsigned char>(a.data()[offset]);
        const auto y = static_cast<unsigned char>(b.data()[offset]);
        if (x != y) return x < y ? -1 : 1;
    }
    if (a_bytes != b_bytes) return a_bytes < b_bytes ? -1 : 1;
    const uint64_t a_trailer = le64toh(word(a.data() + a_bytes));
    const uint64_t b_trailer = le64toh(word(b.data() + b_bytes));
    if (a_trailer == b_trailer) return 0;
    return a_trailer > b_trailer ? -1 : 1;
}

}  // namespace

extern "C" int __wrap__ZNK7leveldb21InternalKeyComparator7CompareERKNS_5SliceES3_(
    const void *, const leveldb::Slice &a, const leveldb::Slice &b) {
    // Most keys differ in their first word. The rest is a separate function, so that this part saves no registers.
    if (std::min(a.size(), b.size()) >= kTrailerBytes + sizeof(uint64_t)) {
        const uint64_t x = word(a.data());
        const uint64_t y = word(b.data());
        if (x != y) return be64toh(x) < be64toh(y) ? -1 : 1;
        return compare(a, b, sizeof(uint64_t));
    }
    return compare(a, b, 0);
}
