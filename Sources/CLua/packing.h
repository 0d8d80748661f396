// The libraries `cmsgpack` and `struct` of scripts, which Debian does not have, and what they share.
#ifndef GYRE_PACKING_H
#define GYRE_PACKING_H

#include <lua5.1/lauxlib.h>
#include <lua5.1/lua.h>
#include <stdbool.h>
#include <stdint.h>
#include <string.h>

int gyre_open_cmsgpack(lua_State *state);
int gyre_open_struct(lua_State *state);

// Bytes in memory of Lua's, kept at `slot` of its stack: they count in the script's limit, and an error frees them.
struct packed {
    lua_State *state;
    int slot;
    char *bytes;
    size_t count, room;
};

static inline struct packed packed_begin(lua_State *state) {
    char *bytes = lua_newuserdata(state, 64);
    return (struct packed){state, lua_gettop(state), bytes, 0, 64};
}

static inline void put_bytes(struct packed *out, const void *bytes, size_t count) {
    if (count > out->room - out->count) {
        out->room = out->count * 2 + count;
        out->bytes = memcpy(lua_newuserdata(out->state, out->room), out->bytes, out->count);
        lua_replace(out->state, out->slot);
    }
    memcpy(out->bytes + out->count, bytes, count);
    out->count += count;
}

// The low `width` bytes, eight at most.
static inline void put_bits(struct packed *out, uint64_t bits, size_t width, bool is_big) {
    uint8_t bytes[8];
    for (size_t place = 0; place < width; place++) bytes[is_big ? width - 1 - place : place] = (uint8_t)(bits >> 8 * place);
    put_bytes(out, bytes, width);
}

// Bytes that are being read, and what is said when they end too soon.
struct unpacked {
    lua_State *state;
    const char *bytes, *too_short;
    size_t count, offset;
};

static inline const char *take_bytes(struct unpacked *in, uint64_t count) {
    if (count > in->count - in->offset) luaL_error(in->state, "%s", in->too_short);
    in->offset += count;
    return in->bytes + in->offset - count;
}

static inline uint64_t take_bits(struct unpacked *in, size_t width, bool is_big) {
    const char *bytes = take_bytes(in, width);
    uint64_t bits = 0;
    for (size_t place = 0; place < width; place++) bits = bits << 8 | (uint8_t)bytes[is_big ? place : width - 1 - place];
    return bits;
}

static inline lua_Number signed_of(uint64_t bits, size_t width) {
    uint64_t sign = (uint64_t)1 << (8 * width - 1);
    return (lua_Number)(int64_t)((bits ^ sign) - sign);
}

// Floating point in four or eight bytes.
union real {
    float single;
    double twice;
    uint32_t four;
    uint64_t eight;
};

static inline uint64_t bits_of_real(lua_Number number, size_t width) {
    return width == 4 ? (union real){.single = (float)number}.four : (union real){.twice = number}.eight;
}

static inline lua_Number real_of(uint64_t bits, size_t width) {
    return width == 4 ? (union real){.four = (uint32_t)bits}.single : (union real){.eight = bits}.twice;
}

#endif
