// Replies in the Redis protocol as values of Lua, and the other way round.
#include <stdio.h>
#include <stdlib.h>

#include "messages.h"
#include "replies.h"

enum { DEPTH_MAX = 128 };

struct reader {
    lua_State *state;
    const char *rest, *end;
};

static void expect(struct reader *in, bool condition) {
    if (!condition) luaL_error(in->state, "malformed reply from the node");
}

// Puts the value at the top into a table of its own.
static void wrap(lua_State *state, const char *field) {
    lua_createtable(state, 0, 1);
    lua_insert(state, -2);
    lua_setfield(state, -2, field);
}

static void push_value(struct reader *in, int depth);

static void push_aggregate(struct reader *in, char kind, int count, int depth) {
    lua_State *state = in->state;
    lua_createtable(state, kind == '*' ? count : 0, kind == '*' ? 0 : count);
    for (int index = 1; index <= count; index++) {
        if (kind == '*') lua_pushinteger(state, index);
        else push_value(in, depth + 1);
        if (kind == '~') lua_pushboolean(state, 1);
        else push_value(in, depth + 1);
        lua_rawset(state, -3);
    }
    if (kind != '*') wrap(state, kind == '%' ? "map" : "set");
}

static void push_value(struct reader *in, int depth) {
    lua_State *state = in->state;
    const char *line = in->rest, *end = memchr(line, '\r', (size_t)(in->end - line));
    expect(in, end && end > line && in->end - end >= 2 && depth <= DEPTH_MAX);
    luaL_checkstack(state, 4, "too many values");
    in->rest = end + 2;
    // The functions for numbers would pass over the end of an empty line as white space.
    bool has_number = line[1] > ' ';
    long long number = has_number ? strtoll(line + 1, NULL, 10) : 0;
    switch (*line) {
    case ':': return lua_pushnumber(state, (lua_Number)number);
    case '_': return lua_pushnil(state);
    case ',':
        lua_pushnumber(state, has_number ? strtod(line + 1, NULL) : 0);
        return wrap(state, "double");
    case '+':
    case '-':
        lua_pushlstring(state, line + 1, (size_t)(end - line - 1));
        return wrap(state, *line == '+' ? "ok" : "err");
    case '$':
        if (number < 0) return lua_pushboolean(state, 0);
        expect(in, number <= in->end - in->rest - 2);
        lua_pushlstring(state, in->rest, (size_t)number);
        in->rest += number + 2;
        return;
    case '*':
    case '%':
    case '~':
        if (number < 0) return lua_pushboolean(state, 0);
        expect(in, number <= (in->end - in->rest) / 3);
        return push_aggregate(in, *line, (int)number, depth);
    default: expect(in, false);
    }
}

void gyre_push_reply(lua_State *state, struct word reply) {
    push_value(&(struct reader){state, reply.bytes, reply.bytes + reply.count}, 0);
}

static void add_text(const char *text) { gyre_add_bytes(text, strlen(text)); }

static void add_line(char kind, long long number) {
    char line[32];
    gyre_add_bytes(line, (size_t)snprintf(line, sizeof line, "%c%lld\r\n", kind, number));
}

// The text at the top as the rest of a line, which a line break in it would end too soon.
static void add_words(lua_State *state) {
    size_t count;
    const char *bytes = lua_tolstring(state, -1, &count);
    for (size_t index = 0; index < count; index++) {
        gyre_add_bytes(bytes[index] == '\r' || bytes[index] == '\n' ? " " : bytes + index, 1);
    }
    add_text("\r\n");
}

static void add_bulk(lua_State *state) {
    size_t count;
    const char *bytes = lua_tolstring(state, -1, &count);
    add_line('$', (long long)count);
    gyre_add_bytes(bytes, count);
    add_text("\r\n");
}

// Pushes a field of the table at the top if it has that type.
static bool push_field(lua_State *state, const char *name, int type) {
    lua_pushstring(state, name);
    lua_rawget(state, -2);
    if (lua_type(state, -1) == type) return true;
    lua_pop(state, 1);
    return false;
}

static void add_value(lua_State *state, int depth);

// The keys of the table at the top, for a map with their values.
static void add_members(lua_State *state, bool is_map, int depth) {
    long long count = 0;
    for (lua_pushnil(state); lua_next(state, -2); lua_pop(state, 1)) count++;
    if (gyre_run.client_version == 3) add_line(is_map ? '%' : '~', count);
    else add_line('*', is_map ? 2 * count : count);
    for (lua_pushnil(state); lua_next(state, -2);) {
        lua_pushvalue(state, -2);
        add_value(state, depth + 1);
        if (is_map) add_value(state, depth + 1);
        else lua_pop(state, 1);
    }
}

// Adds the table at the top, and leaves one more value on the stack.
static void add_table(lua_State *state, int depth) {
    if (push_field(state, "err", LUA_TSTRING)) {
        add_text("-");
        add_words(state);
    } else if (push_field(state, "ok", LUA_TSTRING)) {
        add_text("+");
        add_words(state);
    } else if (push_field(state, "double", LUA_TNUMBER)) {
        gyre_add_number(lua_tonumber(state, -1));
    } else if (push_field(state, "big_number", LUA_TSTRING)) {
        if (gyre_run.client_version == 2) return add_bulk(state);
        add_text("(");
        add_words(state);
    } else if (push_field(state, "map", LUA_TTABLE)) {
        add_members(state, true, depth);
    } else if (push_field(state, "set", LUA_TTABLE)) {
        add_members(state, false, depth);
    } else {
        // Redis shows an array up to its first gap.
        int length = 0;
        for (lua_rawgeti(state, -1, 1); !lua_isnil(state, -1); lua_rawgeti(state, -1, ++length + 1)) lua_pop(state, 1);
        add_line('*', length);
        for (int index = 1; index <= length; index++) {
            lua_rawgeti(state, -2, index);
            add_value(state, depth + 1);
        }
    }
}

static void add_value(lua_State *state, int depth) {
    luaL_checkstack(state, 6, "reached lua stack limit");
    int type = lua_type(state, -1);
    bool is_true = lua_toboolean(state, -1), speaks_3 = gyre_run.client_version == 3;
    if (depth >= DEPTH_MAX) {
        add_text("-ERR reached lua stack limit\r\n");
    } else if (type == LUA_TNUMBER) {
        lua_Number number = lua_tonumber(state, -1);
        add_line(':', number >= -0x1p63 && number < 0x1p63 ? (long long)number : INT64_MIN);
    } else if (type == LUA_TSTRING) {
        add_bulk(state);
    } else if (type == LUA_TTABLE) {
        add_table(state, depth);
        lua_pop(state, 1);
    } else if (type == LUA_TBOOLEAN && gyre_run.version == 3 && speaks_3) {
        add_text(is_true ? "#t\r\n" : "#f\r\n");
    } else if (type == LUA_TBOOLEAN && (is_true || gyre_run.version == 3)) {
        add_line(':', is_true);
    } else {
        add_text(speaks_3 ? "_\r\n" : "$-1\r\n");
    }
    lua_pop(state, 1);
}

void gyre_add_reply(lua_State *state) { add_value(state, 0); }

void gyre_add_error(lua_State *state, const char *prefix) {
    gyre_begin_message();
    if (lua_istable(state, -1) && push_field(state, "err", LUA_TSTRING)) prefix = "";
    if (!lua_isstring(state, -1)) lua_pushliteral(state, "unknown error");
    add_text("-");
    add_text(prefix);
    add_words(state);
}
