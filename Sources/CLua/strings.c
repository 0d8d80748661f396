// Hashes long strings by all their bytes.
//
// Lua 5.1 keeps each string once, in a table by a hash of at most 32 of its bytes. Similar texts, such as the jobs of a queue, then share one
// chain, and n of them cost n² comparisons. The linker sends the library's calls of `luaS_newlstr` here (`--wrap` in Package.swift).
#include "interpreter.h"

// The beginnings of the library's structures. 5.1.5 is the last release of its line, so they stay as they are.
_Static_assert(LUA_VERSION_NUM == 501, "the structures below are those of Lua 5.1");

struct string {
    struct string *next;
    unsigned char type, marks, reserved;
    unsigned hash;
    size_t count;
    char bytes[];
};

struct shared {
    struct string **chains;
    uint32_t string_count;
    int chain_count;
    lua_Alloc allocate;
    void *context;
    unsigned char current_white;
};

struct thread {
    void *next;
    unsigned char type, marks, status;
    void *top, *base;
    struct shared *shared;
};

enum { SAMPLED_FROM = 32, WHITES = 3 };

struct string *__real_luaS_newlstr(struct thread *thread, const char *bytes, size_t count);

static struct string **chain(struct shared *shared, unsigned hash) {
    return &shared->chains[hash & (unsigned)(shared->chain_count - 1)];
}

static unsigned hash_of(const char *bytes, size_t count) {
    uint64_t hash = count, part;
    for (size_t offset = 0; offset < count; offset += sizeof part) {
        memcpy(&part, bytes + (offset + sizeof part <= count ? offset : count - sizeof part), sizeof part);
        hash = (hash ^ part) * 0x9E3779B97F4A7C15u;
        hash ^= hash >> 32;
    }
    return (unsigned)(hash * 0x9E3779B97F4A7C15u >> 32);
}

struct string *__wrap_luaS_newlstr(struct thread *thread, const char *bytes, size_t count) {
    if (count < SAMPLED_FROM) return __real_luaS_newlstr(thread, bytes, count);
    struct shared *shared = thread->shared;
    unsigned hash = hash_of(bytes, count);
    for (struct string *known = *chain(shared, hash); known; known = known->next) {
        if (known->hash != hash || known->count != count || memcmp(known->bytes, bytes, count)) continue;
        // The collector has found it unused, and not freed it yet.
        if (known->marks & ~shared->current_white & WHITES) known->marks ^= WHITES;
        return known;
    }
    // The library makes it, under its own hash; then it moves.
    struct string *made = __real_luaS_newlstr(thread, bytes, count), **link = chain(shared, made->hash);
    while (*link != made) link = &(*link)->next;
    *link = made->next;
    made->hash = hash;
    made->next = *chain(shared, hash);
    return *chain(shared, hash) = made;
}
