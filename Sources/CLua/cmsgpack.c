// MessagePack for scripts: `cmsgpack.pack` and `cmsgpack.unpack`.
#include <math.h>

#include "packing.h"

// Tables that lie deeper are packed as nil, as in Redis, so that one which holds itself has an end.
enum { PACKED_DEPTH_MAX = 16, UNPACKED_DEPTH_MAX = 128 };

// The first mark is that of `width` bytes, and each next one has twice as many: takes the first that holds `magnitude`.
static void put_fitting(struct packed *out, int mark, size_t width, uint64_t magnitude, uint64_t bits) {
    for (; width < 8 && magnitude >> 8 * width; width *= 2) mark++;
    put_bits(out, (uint64_t)mark, 1, true);
    put_bits(out, bits, width, true);
}

static void pack_number(struct packed *out, lua_Number number) {
    if (number != floor(number) || number < -0x1p63 || number >= 0x1p63) {
        size_t width = (float)number == number ? 4 : 8;
        put_fitting(out, width == 4 ? 0xCA : 0xCB, width, 0, bits_of_real(number, width));
        return;
    }
    uint64_t bits = (uint64_t)(int64_t)number;
    if (number >= -32 && number < 128) put_bits(out, bits, 1, true);
    else if (number > 0) put_fitting(out, 0xCC, 1, bits, bits);
    else put_fitting(out, 0xD0, 1, ~bits << 1, bits);
}

static void pack_value(struct packed *out, int slot, int depth);

// An array where its keys are 1 to n, and otherwise a map.
static void pack_table(struct packed *out, int slot, int depth) {
    lua_State *state = out->state;
    uint64_t count = 0;
    lua_Number last = 0;
    for (lua_pushnil(state); lua_next(state, slot); lua_pop(state, 1), count++) {
        lua_Number key = lua_type(state, -2) == LUA_TNUMBER ? lua_tonumber(state, -2) : 0;
        last = key >= 1 && key == floor(key) ? fmax(last, key) : INFINITY;
    }
    bool is_array = last == (lua_Number)count;
    if (count < 16) put_bits(out, (is_array ? 0x90 : 0x80) | count, 1, true);
    else put_fitting(out, is_array ? 0xDC : 0xDE, 2, count, count);
    if (is_array) {
        for (int index = 1; index <= last; lua_pop(state, 1), index++) {
            lua_rawgeti(state, slot, index);
            pack_value(out, lua_gettop(state), depth);
        }
        return;
    }
    for (lua_pushnil(state); lua_next(state, slot); lua_pop(state, 1)) {
        pack_value(out, lua_gettop(state) - 1, depth);
        pack_value(out, lua_gettop(state), depth);
    }
}

static void pack_value(struct packed *out, int slot, int depth) {
    lua_State *state = out->state;
    luaL_checkstack(state, 4, "too many values");
    int type = lua_type(state, slot);
    if (type == LUA_TSTRING) {
        size_t count;
        const char *bytes = lua_tolstring(state, slot, &count);
        if (count < 32) put_bits(out, 0xA0 | count, 1, true);
        else put_fitting(out, 0xD9, 1, count, count);
        put_bytes(out, bytes, count);
    } else if (type == LUA_TNUMBER) pack_number(out, lua_tonumber(state, slot));
    else if (type == LUA_TTABLE && depth < PACKED_DEPTH_MAX) pack_table(out, slot, depth + 1);
    else put_bits(out, type != LUA_TBOOLEAN ? 0xC0 : lua_toboolean(state, slot) ? 0xC3 : 0xC2, 1, true);
}

static int pack(lua_State *state) {
    luaL_checkany(state, 1);
    struct packed out = packed_begin(state);
    for (int slot = 1; slot < out.slot; slot++) pack_value(&out, slot, 0);
    lua_pushlstring(state, out.bytes, out.count);
    return 1;
}

static void push_value(struct unpacked *in, int depth);

static void push_table(struct unpacked *in, uint64_t count, bool is_array, int depth) {
    if (depth >= UNPACKED_DEPTH_MAX) luaL_error(in->state, "tables are nested more than %d levels deep", UNPACKED_DEPTH_MAX);
    lua_newtable(in->state);
    for (uint64_t index = 1; index <= count; index++) {
        if (is_array) lua_pushnumber(in->state, (lua_Number)index);
        else push_value(in, depth + 1);
        push_value(in, depth + 1);
        lua_rawset(in->state, -3);
    }
}

static void push_text(struct unpacked *in, uint64_t count) { lua_pushlstring(in->state, take_bytes(in, count), count); }

static void push_value(struct unpacked *in, int depth) {
    lua_State *state = in->state;
    luaL_checkstack(state, 4, "too many values");
    unsigned mark = (unsigned)take_bits(in, 1, true);
    size_t width = 1u << (mark & 3);
    switch (mark) {
    case 0x00 ... 0x7F:
    case 0xE0 ... 0xFF: lua_pushnumber(state, signed_of(mark, 1)); break;
    case 0x80 ... 0x9F: push_table(in, mark & 15, mark >= 0x90, depth); break;
    case 0xA0 ... 0xBF: push_text(in, mark & 31); break;
    case 0xC0: lua_pushnil(state); break;
    case 0xC2 ... 0xC3: lua_pushboolean(state, mark & 1); break;
    case 0xC4 ... 0xC6: push_text(in, take_bits(in, width, true)); break;
    case 0xCA ... 0xCB: lua_pushnumber(state, real_of(take_bits(in, width, true), width)); break;
    case 0xCC ... 0xCF: lua_pushnumber(state, (lua_Number)take_bits(in, width, true)); break;
    case 0xD0 ... 0xD3: lua_pushnumber(state, signed_of(take_bits(in, width, true), width)); break;
    case 0xD9 ... 0xDB: push_text(in, take_bits(in, width / 2, true)); break;
    case 0xDC ... 0xDF: push_table(in, take_bits(in, mark & 1 ? 4 : 2, true), mark < 0xDE, depth); break;
    default: luaL_error(state, "Bad data format in input.");
    }
}

static int unpack(lua_State *state) {
    struct unpacked in = {.state = state, .too_short = "Missing bytes in input."};
    in.bytes = luaL_checklstring(state, 1, &in.count);
    int count = 0;
    for (; in.offset < in.count; count++) push_value(&in, 0);
    return count;
}

// Takes a text, a count of values and an offset. Returns where to go on, or -1 at the end, and the values.
static int unpack_limit(lua_State *state) {
    struct unpacked in = {.state = state, .too_short = "Missing bytes in input."};
    in.bytes = luaL_checklstring(state, 1, &in.count);
    lua_Number most = luaL_checknumber(state, 2), start = luaL_optnumber(state, 3, 0);
    luaL_argcheck(state, most >= 0, 2, "the limit is negative");
    if (!(start >= 0 && start <= (lua_Number)in.count)) return luaL_error(state, "the offset is outside the input");
    // As in Redis.
    if (most == 0 && start == 0) return unpack(state);
    lua_settop(state, 1);
    for (in.offset = (size_t)start; in.offset < in.count && lua_gettop(state) <= most;) push_value(&in, 0);
    lua_pushnumber(state, in.offset < in.count ? (lua_Number)in.offset : -1);
    lua_replace(state, 1);
    return lua_gettop(state);
}

static int unpack_one(lua_State *state) {
    lua_settop(state, 2);
    lua_pushinteger(state, 1);
    lua_insert(state, 2);
    return unpack_limit(state);
}

int gyre_open_cmsgpack(lua_State *state) {
    static const luaL_Reg functions[] = {
        {"pack", pack}, {"unpack", unpack}, {"unpack_one", unpack_one}, {"unpack_limit", unpack_limit}, {NULL, NULL}};
    lua_newtable(state);
    luaL_register(state, NULL, functions);
    return 1;
}
