// Fields of fixed layout for scripts: `struct.pack`, `struct.unpack` and `struct.size`.
#include <ctype.h>

#include "packing.h"

// A format, read up to one of its fields.
struct format {
    lua_State *state;
    const char *rest;
    bool is_big;
    size_t alignment;
    char letter;
    // The field has `width` bytes, 0 for a text of any length, and `padding` before them.
    size_t width, padding;
};

static struct format format_of(lua_State *state) {
    return (struct format){.state = state, .rest = luaL_checkstring(state, 1), .alignment = 1};
}

static size_t digits(struct format *format, size_t standard, size_t least, size_t most) {
    if (!isdigit((uint8_t)*format->rest)) return standard;
    size_t number = 0;
    while (isdigit((uint8_t)*format->rest) && number <= most) number = number * 10 + (size_t)(*format->rest++ - '0');
    if (number < least || number > most) luaL_error(format->state, "'%c' requires a size from %d to %d", format->letter, (int)least, (int)most);
    return number;
}

// Goes on to the field at `offset`; false at the end.
static bool next_field(struct format *format, size_t offset) {
    while ((format->letter = *format->rest++)) {
        switch (format->letter) {
        case ' ': continue;
        case '<': case '>': case '=': format->is_big = format->letter == '>'; continue;
        case '!': format->alignment = digits(format, 8, 1, 64); continue;
        case 's': format->width = 0; break;
        case 'c': format->width = digits(format, 1, 0, INT32_MAX); break;
        case 'x': case 'b': case 'B': format->width = 1; break;
        case 'h': case 'H': format->width = 2; break;
        case 'f': format->width = 4; break;
        case 'i': case 'I': format->width = digits(format, 4, 1, 8); break;
        case 'l': case 'L': case 'T': case 'd': format->width = 8; break;
        default: luaL_error(format->state, "invalid format option '%c'", format->letter);
        }
        size_t unit = format->width < format->alignment ? format->width : format->alignment;
        format->padding = strchr("cs", format->letter) ? 0 : (unit - offset % unit) % unit;
        return true;
    }
    return false;
}

static int pack(lua_State *state) {
    struct format format = format_of(state);
    // A value that is missing is named as nil.
    lua_pushnil(state);
    struct packed out = packed_begin(state);
    for (int slot = 2; next_field(&format, out.count);) {
        put_bits(&out, 0, format.padding, true);
        if (format.letter == 'x') {
            put_bits(&out, 0, 1, true);
        } else if (strchr("cs", format.letter)) {
            size_t count;
            const char *text = luaL_checklstring(state, slot++, &count);
            luaL_argcheck(state, count >= format.width, slot - 1, "string too short");
            // Lua ends each text with a zero.
            put_bytes(&out, text, format.width ? format.width : count + (format.letter == 's'));
        } else if (strchr("fd", format.letter)) {
            put_bits(&out, bits_of_real(luaL_checknumber(state, slot++), format.width), format.width, format.is_big);
        } else {
            lua_Number number = luaL_checknumber(state, slot++);
            luaL_argcheck(state, number >= -0x1p63 && number < 0x1p64, slot - 1, "number does not fit in 64 bits");
            put_bits(&out, number < 0 ? (uint64_t)(int64_t)number : (uint64_t)number, format.width, format.is_big);
        }
    }
    lua_pushlstring(state, out.bytes, out.count);
    return 1;
}

// `c0` has as many bytes as the number before it says, in whose place it is returned.
static size_t length_before(lua_State *state) {
    lua_Number length = lua_gettop(state) > 2 && lua_isnumber(state, -1) ? lua_tonumber(state, -1) : -1;
    if (!(length >= 0 && length < 0x1p63)) luaL_error(state, "format 'c0' needs a previous size");
    lua_pop(state, 1);
    return (size_t)length;
}

static int unpack(lua_State *state) {
    struct format format = format_of(state);
    struct unpacked in = {.state = state, .too_short = "data string too short"};
    in.bytes = luaL_checklstring(state, 2, &in.count);
    lua_Integer first = luaL_optinteger(state, 3, 1);
    luaL_argcheck(state, first >= 1, 3, "offset must be 1 or greater");
    take_bytes(&in, (uint64_t)first - 1);
    lua_settop(state, 2);
    while (next_field(&format, in.offset)) {
        luaL_checkstack(state, 2, "too many results");
        take_bytes(&in, format.padding);
        if (format.letter == 'x') {
            take_bytes(&in, 1);
        } else if (strchr("cs", format.letter)) {
            size_t count = format.letter == 's' ? strlen(in.bytes + in.offset) : format.width ? format.width : length_before(state);
            lua_pushlstring(state, take_bytes(&in, count + (format.letter == 's')), count);
        } else {
            uint64_t bits = take_bits(&in, format.width, format.is_big);
            if (strchr("fd", format.letter)) lua_pushnumber(state, real_of(bits, format.width));
            else lua_pushnumber(state, islower(format.letter) ? signed_of(bits, format.width) : (lua_Number)bits);
        }
    }
    lua_pushnumber(state, (lua_Number)in.offset + 1);
    return lua_gettop(state) - 2;
}

static int size(lua_State *state) {
    struct format format = format_of(state);
    size_t count = 0;
    for (; next_field(&format, count); count += format.padding + format.width) {
        luaL_argcheck(state, format.width > 0, 1, "'s' and 'c0' have no fixed size");
    }
    lua_pushnumber(state, (lua_Number)count);
    return 1;
}

int gyre_open_struct(lua_State *state) {
    lua_newtable(state);
    luaL_register(state, NULL, (const luaL_Reg[]){{"pack", pack}, {"unpack", unpack}, {"size", size}, {NULL, NULL}});
    return 1;
}
