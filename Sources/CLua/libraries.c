// What a script finds in its environment.
#include <math.h>
#include <stdio.h>
#include <stdlib.h>
#include <time.h>

#include "libraries.h"
#include "messages.h"
#include "replies.h"
#include "packing.h"

int luaopen_cjson(lua_State *state);
int luaopen_bit(lua_State *state);

enum { JSON_DEPTH_MAX = 1000 };

static void (*note_foreign_memory)(void);

// The library `redis`.

int gyre_raise(lua_State *state, const char *error) {
    lua_settop(state, 0);
    lua_createtable(state, 0, 1);
    lua_pushstring(state, error);
    lua_setfield(state, -2, "err");
    return lua_error(state);
}

static void add_argument(lua_State *state, int slot) {
    if (lua_type(state, slot) == LUA_TSTRING) {
        size_t count;
        const char *bytes = lua_tolstring(state, slot, &count);
        gyre_add_bytes(bytes, count);
    } else {
        lua_Number number = lua_tonumber(state, slot);
        if (number != floor(number) || fabs(number) >= 1e17) return gyre_add_number(number);
        char text[32];
        gyre_add_bytes(text, (size_t)snprintf(text, sizeof text, "%lld", (long long)number));
    }
    gyre_end_word();
}

// The reply to the command on the stack.
static struct word ask_about(lua_State *state, enum gyre_script_kind kind) {
    static const char none[] = "-ERR Please specify at least one argument for this redis lib call\r\n";
    static const char wrong[] = "-ERR Lua redis lib command arguments must be strings or integers\r\n";
    if (lua_gettop(state) == 0) return (struct word){none, sizeof none - 1};
    gyre_begin_message();
    for (int slot = 1; slot <= lua_gettop(state); slot++) {
        if (!lua_isstring(state, slot)) return (struct word){wrong, sizeof wrong - 1};
        add_argument(state, slot);
    }
    return gyre_ask(kind, (uint32_t)gyre_run.version);
}

static int do_command(lua_State *state, enum gyre_script_kind kind, bool raises) {
    struct word reply = ask_about(state, kind);
    // The arguments may have filled the stack.
    lua_settop(state, 0);
    gyre_push_reply(state, reply);
    return raises && *reply.bytes == '-' ? lua_error(state) : 1;
}

static int redis_acl_check_cmd(lua_State *state) {
    do_command(state, gyre_script_check, true);
    lua_pushboolean(state, lua_tointeger(state, -1) == 1);
    return 1;
}

static int redis_call(lua_State *state) { return do_command(state, gyre_script_call, true); }
static int redis_pcall(lua_State *state) { return do_command(state, gyre_script_call, false); }

static int redis_sha1hex(lua_State *state) {
    if (lua_gettop(state) != 1) return luaL_error(state, "wrong number of arguments");
    size_t count;
    const char *bytes = luaL_checklstring(state, 1, &count);
    gyre_begin_message();
    gyre_add_bytes(bytes, count);
    struct word hash = gyre_ask(gyre_script_sha1, 0);
    lua_pushlstring(state, hash.bytes, hash.count);
    return 1;
}

static int redis_setresp(lua_State *state) {
    if (lua_gettop(state) != 1) return luaL_error(state, "redis.setresp() requires one argument.");
    lua_Number version = lua_tonumber(state, 1);
    if (version != 2 && version != 3) return luaL_error(state, "RESP version must be 2 or 3.");
    gyre_run.version = (int)version;
    return 0;
}

static int reply(lua_State *state, const char *field) {
    luaL_checktype(state, 1, LUA_TSTRING);
    lua_createtable(state, 0, 1);
    lua_pushvalue(state, 1);
    lua_setfield(state, -2, field);
    return 1;
}

static int redis_error_reply(lua_State *state) {
    size_t count;
    const char *text = luaL_checklstring(state, 1, &count);
    // Redis takes it with the mark of an error, and without a code.
    if (count && *text == '-') lua_pushlstring(state, text + 1, count - 1);
    else if (memchr(text, ' ', count)) lua_pushvalue(state, 1);
    else lua_pushfstring(state, "ERR %s", text);
    lua_replace(state, 1);
    return reply(state, "err");
}
static int redis_status_reply(lua_State *state) { return reply(state, "ok"); }
static int redis_nothing(lua_State *state) {
    lua_pushboolean(state, 1);
    return 1;
}

static void set_integer(lua_State *state, const char *name, int number) {
    lua_pushinteger(state, number);
    lua_setfield(state, -2, name);
}

static void open_redis(lua_State *state, const char *version) {
    static const luaL_Reg functions[] = {
        {"call", redis_call}, {"pcall", redis_pcall}, {"sha1hex", redis_sha1hex}, {"setresp", redis_setresp},
        {"error_reply", redis_error_reply}, {"status_reply", redis_status_reply}, {"log", redis_nothing},
        {"replicate_commands", redis_nothing}, {"set_repl", redis_nothing}, {"acl_check_cmd", redis_acl_check_cmd}, {NULL, NULL}};
    lua_newtable(state);
    luaL_register(state, NULL, functions);
    static const char *const levels[] = {"LOG_DEBUG", "LOG_VERBOSE", "LOG_NOTICE", "LOG_WARNING", "REPL_NONE", "REPL_AOF",
                                         "REPL_SLAVE", "REPL_ALL"};
    for (int index = 0; index < 8; index++) set_integer(state, levels[index], index % 4);
    int parts[3] = {0};
    sscanf(version, "%d.%d.%d", parts, parts + 1, parts + 2);
    set_integer(state, "REDIS_VERSION_NUM", parts[0] << 16 | parts[1] << 8 | parts[2]);
    lua_pushstring(state, version);
    lua_setfield(state, -2, "REDIS_VERSION");
    lua_pushvalue(state, -1);
    lua_setglobal(state, "redis");
    // Its name in Valkey.
    lua_setglobal(state, "server");
}

// Functions of other libraries that are replaced, or looked at before they run.

int gyre_load_text(lua_State *state, struct word text, const char *name) {
    // Compiled code is not checked by the interpreter, and could do everything.
    if (!text.count || *text.bytes != LUA_SIGNATURE[0]) return luaL_loadbuffer(state, text.bytes, text.count, name);
    lua_pushliteral(state, "only source text can be loaded, not bytecode");
    return LUA_ERRSYNTAX;
}

static int load_string(lua_State *state) {
    struct word text;
    text.bytes = luaL_checklstring(state, 1, &text.count);
    if (gyre_load_text(state, text, luaL_optstring(state, 2, text.bytes)) == 0) return 1;
    lua_pushnil(state);
    lua_insert(state, -2);
    return 2;
}

// As in Redis, the error of a command is caught as its text.
static int protected_call(lua_State *state) {
    luaL_checkany(state, 1);
    bool has_failed = lua_pcall(state, lua_gettop(state) - 1, LUA_MULTRET, 0);
    if (has_failed && lua_istable(state, 1)) {
        lua_pushliteral(state, "err");
        lua_rawget(state, 1);
        if (lua_isstring(state, 2)) lua_replace(state, 1);
        lua_settop(state, 1);
    }
    luaL_checkstack(state, 1, "too many results");
    lua_pushboolean(state, !has_failed);
    lua_insert(state, 1);
    return lua_gettop(state);
}

static int call_guarded(lua_State *state) {
    lua_pushvalue(state, lua_upvalueindex(1));
    lua_insert(state, 1);
    lua_call(state, lua_gettop(state) - 1, LUA_MULTRET);
    return lua_gettop(state);
}

static void guard(lua_State *state, const char *name, lua_CFunction by) {
    lua_getfield(state, -1, name);
    lua_pushcclosure(state, by, 1);
    lua_setfield(state, -2, name);
}

// Adds up the bytes of the value at the top. A table may hold the same text or table any number of times, so they can be far more than the
// script's memory.
static void count_nested(lua_State *state, size_t *bytes, int depth) {
    *bytes += 8 + (lua_type(state, -1) == LUA_TSTRING ? lua_objlen(state, -1) : 0);
    if (*bytes > gyre_script_bytes_max) gyre_exhausted();
    if (!lua_istable(state, -1)) return;
    if (depth >= JSON_DEPTH_MAX) luaL_error(state, "Cannot serialise, excessive nesting (%d)", depth + 1);
    luaL_checkstack(state, 4, "reached lua stack limit");
    for (lua_pushnil(state); lua_next(state, -2); lua_pop(state, 1)) {
        *bytes += 8 + (lua_type(state, -2) == LUA_TSTRING ? lua_objlen(state, -2) : 0);
        count_nested(state, bytes, depth + 1);
    }
}

// The library writes into memory of its own, which the limit of the script does not count.
static int encode_json(lua_State *state) {
    size_t bytes = 0;
    luaL_checkany(state, 1);
    count_nested(state, &bytes, 0);
    return call_guarded(state);
}

static int keep_buffer(lua_State *state) {
    note_foreign_memory();
    return call_guarded(state);
}

static int open_json(lua_State *state) {
    luaopen_cjson(state);
    // A state is copied as bytes, so it must not point to a buffer outside.
    lua_getfield(state, -1, "encode_keep_buffer");
    lua_pushboolean(state, 0);
    lua_call(state, 1, 0);
    guard(state, "encode_keep_buffer", keep_buffer);
    guard(state, "encode", encode_json);
    lua_pushcfunction(state, open_json);
    lua_setfield(state, -2, "new");
    return 1;
}

// The library counts the results in an `int`.
static int unpack_fewer(lua_State *state) {
    luaL_checktype(state, 1, LUA_TTABLE);
    int64_t first = luaL_optint(state, 2, 1), last = luaL_optint(state, 3, (int)lua_objlen(state, 1));
    if (last - first >= LUAI_MAXCSTACK) return luaL_error(state, "too many results to unpack");
    return call_guarded(state);
}

// The library negates a negative count of digits, which leaves the least `int` as it is.
static int hex_digits(lua_State *state) {
    if (!lua_isnoneornil(state, 2)) {
        // As the library reads a number: the lower 32 bits of its whole part.
        union { lua_Number number; uint64_t bits; } count = {luaL_checknumber(state, 2) + 0x1.8p52};
        if ((uint32_t)count.bits == 0x80000000u) {
            lua_pushinteger(state, -8);
            lua_replace(state, 2);
        }
    }
    return call_guarded(state);
}

static int open_bit(lua_State *state) {
    luaopen_bit(state);
    guard(state, "tohex", hex_digits);
    return 1;
}

static int seed_random(lua_State *state) {
    gyre_run.is_seeded = true;
    return call_guarded(state);
}

// The generator is that of the C library, which outlives a run.
static int draw_random(lua_State *state) {
    if (!gyre_run.is_seeded) {
        struct timespec now;
        clock_gettime(CLOCK_REALTIME, &now);
        srand((unsigned)now.tv_sec * 1000000007u + (unsigned)now.tv_nsec);
    }
    return seed_random(state);
}

static int open_math(lua_State *state) {
    luaopen_math(state);
    guard(state, "random", draw_random);
    guard(state, "randomseed", seed_random);
    return 1;
}

// Of the system only the clock.
static int open_clock(lua_State *state) {
    luaopen_os(state);
    lua_createtable(state, 0, 1);
    lua_getfield(state, -2, "clock");
    lua_setfield(state, -2, "clock");
    return 1;
}

static int open_string(lua_State *state) {
    luaopen_string(state);
    lua_pushnil(state);
    lua_setfield(state, -2, "dump");
    return 1;
}

static int new_global(lua_State *state) { return luaL_error(state, "Attempt to modify a readonly table"); }

static int set_metatable(lua_State *state) {
    return lua_rawequal(state, 1, LUA_GLOBALSINDEX) ? new_global(state) : lua_tocfunction(state, lua_upvalueindex(1))(state);
}

static int open_base(lua_State *state) {
    luaopen_base(state);
    lua_pushvalue(state, LUA_GLOBALSINDEX);
    static const char *const hidden[] = {"dofile", "loadfile", "load", "print", "getfenv", "setfenv", "newproxy", "gcinfo"};
    for (size_t index = 0; index < sizeof hidden / sizeof *hidden; index++) {
        lua_pushnil(state);
        lua_setfield(state, -2, hidden[index]);
    }
    luaL_register(state, NULL, (const luaL_Reg[]){{"loadstring", load_string}, {"pcall", protected_call}, {NULL, NULL}});
    guard(state, "unpack", unpack_fewer);
    guard(state, "setmetatable", set_metatable);
    return 1;
}

static int missing_global(lua_State *state) {
    return luaL_error(state, "Script attempted to access nonexistent global variable '%s'", lua_tostring(state, 2));
}

void gyre_open_libraries(lua_State *state, const char *redis_version, void (*on_foreign_memory)(void)) {
    note_foreign_memory = on_foreign_memory;
    static const luaL_Reg libraries[] = {
        {"_G", open_base}, {"string", open_string}, {"table", luaopen_table}, {"math", open_math}, {"os", open_clock},
        {"cjson", open_json}, {"bit", open_bit}, {"cmsgpack", gyre_open_cmsgpack}, {"struct", gyre_open_struct}, {NULL, NULL}};
    for (const luaL_Reg *library = libraries; library->name; library++) {
        lua_pushcfunction(state, library->func);
        lua_call(state, 0, 1);
        lua_setglobal(state, library->name);
    }
    open_redis(state, redis_version);
    lua_newtable(state);
    luaL_register(state, NULL, (const luaL_Reg[]){{"__index", missing_global}, {"__newindex", new_global}, {NULL, NULL}});
    // What getmetatable shows in its place: a table that cannot be changed either.
    lua_newtable(state);
    lua_pushvalue(state, -2);
    lua_setmetatable(state, -2);
    lua_setfield(state, -2, "__metatable");
    lua_setmetatable(state, LUA_GLOBALSINDEX);
}
