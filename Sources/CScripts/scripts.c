#include "scripts.h"

#if !__has_include(<lua5.1/lua.h>)
#error "lua.h is missing. Debian and Ubuntu: apt-get install liblua5.1-0-dev lua-cjson-dev lua-bitop-dev"
#endif
#include <lua5.1/lauxlib.h>
#include <lua5.1/lua.h>
#include <lua5.1/lualib.h>
#include <math.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>

#include "packing.h"

int luaopen_cjson(lua_State *state);
int luaopen_bit(lua_State *state);

// How deep arrays may be nested, in answers and in what a script returns.
enum { DEPTH_MAX = 128, JSON_DEPTH_MAX = 1000, INSTRUCTIONS_BETWEEN_LOOKS = 10000 };

struct text {
    char *bytes;
    size_t count, room;
};

struct run {
    gyre_script_call call;
    void *caller;
    size_t memory, memory_max, returned;
    int64_t deadline;
    int was_stopped, version;
    // What the last command has answered, and what the script does. Here, since an error of Lua skips whatever would free it.
    struct text answer, out;
};

// The processor time of this thread, in which waiting for the store does not count.
static int64_t now_milliseconds(void) {
    struct timespec now;
    clock_gettime(CLOCK_THREAD_CPUTIME_ID, &now);
    return (int64_t)now.tv_sec * 1000 + now.tv_nsec / 1000000;
}

static void append(struct text *text, const char *bytes, size_t count) {
    if (text->count + count > text->room) {
        text->room = (text->count + count) * 2 + 64;
        char *more = realloc(text->bytes, text->room);
        if (!more) abort();
        text->bytes = more;
    }
    memcpy(text->bytes + text->count, bytes, count);
    text->count += count;
}

static void append_line(struct text *text, char kind, long long number) {
    char line[32];
    append(text, line, (size_t)snprintf(line, sizeof line, "%c%lld\r\n", kind, number));
}

// A line break would end the answer too soon.
static void append_words(struct text *text, char kind, const char *bytes, size_t count) {
    append(text, &kind, 1);
    for (size_t index = 0; index < count; index++) {
        char byte = bytes[index] == '\r' || bytes[index] == '\n' ? ' ' : bytes[index];
        append(text, &byte, 1);
    }
    append(text, "\r\n", 2);
}

static void *allocate(void *context, void *old, size_t old_count, size_t count) {
    struct run *run = context;
    if (count > old_count && run->memory + (count - old_count) > run->memory_max) {
        run->was_stopped = 1;
        return NULL;
    }
    void *new = NULL;
    if (count == 0) free(old);
    else if (!(new = realloc(old, count))) return NULL;
    run->memory += count - old_count;
    return new;
}

static struct run *run_of(lua_State *state) {
    void *run;
    lua_getallocf(state, &run);
    return run;
}

static void look_at_clock(lua_State *state, lua_Debug *place) {
    (void)place;
    struct run *run = run_of(state);
    if (now_milliseconds() < run->deadline) return;
    run->was_stopped = 1;
    // The script could catch one error and go on.
    lua_sethook(state, look_at_clock, LUA_MASKCOUNT, 1);
    luaL_error(state, "the script takes too long");
}

// Answers of commands, as values of Lua.

// Pushes the value at `bytes`, and returns what is behind it; NULL when that makes no sense.
static const char *push_answer(lua_State *state, const char *bytes, const char *end, int depth) {
    const char *line = memchr(bytes, '\r', (size_t)(end - bytes));
    if (!line || line + 2 > end || depth > DEPTH_MAX) return NULL;
    luaL_checkstack(state, 8, "too many values");
    const char *rest = line + 2;
    long long number = strtoll(bytes + 1, NULL, 10);
    switch (*bytes) {
    case ':': lua_pushnumber(state, (lua_Number)number); return rest;
    case '+':
    case '-':
        lua_createtable(state, 0, 1);
        lua_pushlstring(state, bytes + 1, (size_t)(line - bytes - 1));
        lua_setfield(state, -2, *bytes == '+' ? "ok" : "err");
        return rest;
    case '$':
        if (number < 0) lua_pushboolean(state, 0);
        else if (rest + number + 2 > end) return NULL;
        else lua_pushlstring(state, rest, (size_t)number);
        return number < 0 ? rest : rest + number + 2;
    case '*':
        if (number < 0) lua_pushboolean(state, 0);
        else lua_createtable(state, (int)number, 0);
        for (long long index = 1; index <= number; index++) {
            if (!(rest = push_answer(state, rest, end, depth + 1))) return NULL;
            lua_rawseti(state, -2, (int)index);
        }
        return rest;
    default: return NULL;
    }
}

void gyre_script_answer(void *answer, const char *bytes, size_t count) { append(answer, bytes, count); }

static int do_command(lua_State *state, int raises) {
    struct run *run = run_of(state);
    int count = lua_gettop(state);
    if (count == 0) return luaL_error(state, "Please specify at least one argument for this redis.call()");
    const char **words = lua_newuserdata(state, (size_t)count * sizeof *words);
    size_t *lengths = lua_newuserdata(state, (size_t)count * sizeof *lengths);
    for (int index = 0; index < count; index++) {
        // A number is converted where it lies, which keeps it alive.
        if (lua_type(state, index + 1) == LUA_TNUMBER) {
            lua_Number number = lua_tonumber(state, index + 1);
            char text[64];
            int length = number == floor(number) && fabs(number) < 1e17 ? snprintf(text, sizeof text, "%.0f", number)
                                                                        : snprintf(text, sizeof text, "%.17g", number);
            lua_pushlstring(state, text, (size_t)length);
            lua_replace(state, index + 1);
        }
        if (lua_type(state, index + 1) != LUA_TSTRING)
            return luaL_error(state, "Lua redis lib command arguments must be strings or integers");
        words[index] = lua_tolstring(state, index + 1, &lengths[index]);
    }
    struct text *answer = &run->answer;
    answer->count = 0;
    run->call(run->caller, count, words, lengths, answer);
    if (!answer->count) {
        run->deadline = 0;
        look_at_clock(state, NULL);
    }
    const char *rest = push_answer(state, answer->bytes, answer->bytes + answer->count, 0);
    int is_error = *answer->bytes == '-';
    if (!rest) return luaL_error(state, "the answer makes no sense");
    // The error is the table, as callers of pcall expect.
    return is_error && raises ? lua_error(state) : 1;
}

static int redis_call(lua_State *state) { return do_command(state, 1); }
static int redis_pcall(lua_State *state) { return do_command(state, 0); }

static int redis_sha1hex(lua_State *state) {
    if (lua_gettop(state) != 1) return luaL_error(state, "wrong number of arguments");
    struct run *run = run_of(state);
    size_t length;
    const char *word = luaL_checklstring(state, 1, &length);
    run->answer.count = 0;
    run->call(run->caller, -1, &word, &length, &run->answer);
    lua_pushlstring(state, run->answer.bytes, run->answer.count);
    return 1;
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

static int new_global(lua_State *state) { return luaL_error(state, "Attempt to modify a readonly table"); }

// Compiled code is not checked by the interpreter, and could do everything.
static int load_text(lua_State *state) {
    size_t count;
    const char *text = luaL_checklstring(state, 1, &count);
    if (count && *text == LUA_SIGNATURE[0]) return luaL_error(state, "only text can be loaded");
    if (luaL_loadbuffer(state, text, count, luaL_optstring(state, 2, text)) == 0) return 1;
    lua_pushnil(state);
    lua_insert(state, -2);
    return 2;
}

static void open_library(lua_State *state, const char *name, lua_CFunction open) {
    lua_pushcfunction(state, open);
    lua_pushstring(state, name);
    lua_call(state, 1, 0);
}

// Of the system only the clock.
static int open_clock(lua_State *state) {
    open_library(state, LUA_OSLIBNAME, luaopen_os);
    lua_getglobal(state, LUA_OSLIBNAME);
    lua_createtable(state, 0, 1);
    lua_getfield(state, -2, "clock");
    lua_setfield(state, -2, "clock");
    return 1;
}

// Adds a value to the `bytes` that are written out. A table may hold the same text or table any number of times, so these can be far more than
// the script's memory.
static void count_written(lua_State *state, int slot, size_t *bytes) {
    struct run *run = run_of(state);
    *bytes += 8 + (lua_type(state, slot) == LUA_TSTRING ? lua_objlen(state, slot) : 0);
    if (*bytes <= run->memory_max) return;
    run->was_stopped = 1;
    luaL_error(state, "the value is too long");
}

// The same for the value at the top with all that is in it.
static void count_nested(lua_State *state, size_t *bytes, int depth) {
    count_written(state, -1, bytes);
    if (!lua_istable(state, -1)) return;
    if (depth >= JSON_DEPTH_MAX) luaL_error(state, "Cannot serialise, excessive nesting (%d)", depth + 1);
    luaL_checkstack(state, 4, "reached lua stack limit");
    for (lua_pushnil(state); lua_next(state, -2); lua_pop(state, 1)) {
        count_written(state, -2, bytes);
        count_nested(state, bytes, depth + 1);
    }
}

static int call_guarded(lua_State *state) {
    lua_pushvalue(state, lua_upvalueindex(1));
    lua_insert(state, 1);
    lua_call(state, lua_gettop(state) - 1, LUA_MULTRET);
    return lua_gettop(state);
}

// The library writes into memory of its own, which has no limit.
static int encode_json(lua_State *state) {
    size_t bytes = 0;
    luaL_checkany(state, 1);
    count_nested(state, &bytes, 0);
    return call_guarded(state);
}

// Each gap of an array is written too.
static int allow_gaps(lua_State *state) {
    lua_Integer ratio = luaL_optinteger(state, 2, 1);
    luaL_argcheck(state, ratio >= 1 && ratio <= 4, 2, "1 to 4");
    luaL_argcheck(state, luaL_optinteger(state, 3, 0) <= 16, 3, "16 at most");
    return call_guarded(state);
}

static void guard(lua_State *state, const char *name, lua_CFunction by) {
    lua_getfield(state, -1, name);
    lua_pushcclosure(state, by, 1);
    lua_setfield(state, -2, name);
}

static int open_json(lua_State *state) {
    luaopen_cjson(state);
    guard(state, "encode", encode_json);
    guard(state, "encode_sparse_array", allow_gaps);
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

// What most scripts do not use, and what takes long to set up, comes into being when a script asks for it.
static int missing_global(lua_State *state) {
    static const luaL_Reg later[] = {{LUA_TABLIBNAME, luaopen_table}, {LUA_MATHLIBNAME, luaopen_math}, {LUA_OSLIBNAME, open_clock},
                                     {"cjson", open_json}, {"bit", open_bit}, {"cmsgpack", gyre_open_cmsgpack},
                                     {"struct", gyre_open_struct}, {NULL, NULL}};
    const char *name = lua_tostring(state, 2);
    for (const luaL_Reg *one = later; name && one->name; one++) {
        if (strcmp(name, one->name)) continue;
        // Libraries set globals, which the guard of the table would refuse.
        lua_getmetatable(state, LUA_GLOBALSINDEX);
        lua_pushnil(state);
        lua_setmetatable(state, LUA_GLOBALSINDEX);
        lua_pushcfunction(state, one->func);
        lua_pushstring(state, name);
        lua_call(state, 1, 1);
        lua_pushvalue(state, -1);
        lua_setglobal(state, name);
        lua_insert(state, -2);
        lua_setmetatable(state, LUA_GLOBALSINDEX);
        return 1;
    }
    return luaL_error(state, "Script attempted to access nonexistent global variable '%s'", name);
}

static void open_libraries(lua_State *state) {
    open_library(state, "", luaopen_base);
    open_library(state, LUA_STRLIBNAME, luaopen_string);
    static const char *const hidden[] = {"dofile", "loadfile", "load", "print", "getfenv", "setfenv", "newproxy", "gcinfo",
                                         "module", "require"};
    for (size_t index = 0; index < sizeof hidden / sizeof *hidden; index++) {
        lua_pushnil(state);
        lua_setglobal(state, hidden[index]);
    }
    lua_pushcfunction(state, load_text);
    lua_setglobal(state, "loadstring");
    lua_pushvalue(state, LUA_GLOBALSINDEX);
    guard(state, "unpack", unpack_fewer);
    lua_getglobal(state, LUA_STRLIBNAME);
    lua_pushnil(state);
    lua_setfield(state, -2, "dump");
    lua_settop(state, 0);
    static const luaL_Reg redis[] = {
        {"call", redis_call}, {"pcall", redis_pcall}, {"sha1hex", redis_sha1hex}, {"error_reply", redis_error_reply},
        {"status_reply", redis_status_reply}, {"log", redis_nothing}, {"replicate_commands", redis_nothing},
        {"set_repl", redis_nothing}, {NULL, NULL}};
    lua_newtable(state);
    luaL_register(state, NULL, redis);
    static const char *const levels[] = {"LOG_DEBUG", "LOG_VERBOSE", "LOG_NOTICE", "LOG_WARNING", "REPL_NONE", "REPL_AOF",
                                         "REPL_SLAVE", "REPL_ALL"};
    for (int index = 0; index < 8; index++) {
        lua_pushinteger(state, index % 4);
        lua_setfield(state, -2, levels[index]);
    }
    lua_setglobal(state, "redis");
}

static void set_texts(lua_State *state, const char *name, const struct gyre_script_text *texts, int count) {
    lua_createtable(state, count, 0);
    for (int index = 0; index < count; index++) {
        lua_pushlstring(state, texts[index].bytes, texts[index].count);
        lua_rawseti(state, -2, index + 1);
    }
    lua_setglobal(state, name);
}

static void append_nothing(struct run *run, struct text *out) {
    if (run->version == 3) append(out, "_\r\n", 3);
    else append_line(out, '$', -1);
}

// What a script returns, as an answer: takes the value at the top away.
static void append_value(lua_State *state, struct run *run, struct text *out, int depth) {
    size_t count;
    const char *bytes;
    if (depth >= DEPTH_MAX) luaL_error(state, "reached lua stack limit");
    luaL_checkstack(state, 4, "reached lua stack limit");
    count_written(state, -1, &run->returned);
    switch (lua_type(state, -1)) {
    case LUA_TNUMBER: append_line(out, ':', (long long)lua_tonumber(state, -1)); break;
    case LUA_TBOOLEAN: lua_toboolean(state, -1) ? append_line(out, ':', 1) : append_nothing(run, out); break;
    case LUA_TSTRING:
        bytes = lua_tolstring(state, -1, &count);
        append_line(out, '$', (long long)count);
        append(out, bytes, count);
        append(out, "\r\n", 2);
        break;
    case LUA_TTABLE: {
        static const char *const fields[] = {"err", "ok"};
        for (int index = 0; index < 2; index++) {
            lua_pushstring(state, fields[index]);
            lua_rawget(state, -2);
            if (lua_type(state, -1) == LUA_TSTRING) {
                count_written(state, -1, &run->returned);
                bytes = lua_tolstring(state, -1, &count);
                append_words(out, index ? '+' : '-', bytes, count);
                lua_pop(state, 2);
                return;
            }
            lua_pop(state, 1);
        }
        // Redis shows an array up to its first gap.
        int length = 0;
        for (lua_rawgeti(state, -1, 1); !lua_isnil(state, -1); lua_rawgeti(state, -1, ++length + 1)) lua_pop(state, 1);
        lua_pop(state, 1);
        append_line(out, '*', length);
        for (int index = 1; index <= length; index++) {
            lua_rawgeti(state, -1, index);
            append_value(state, run, out, depth + 1);
        }
        break;
    }
    default: append_nothing(run, out);
    }
    lua_pop(state, 1);
}

struct job {
    struct gyre_script_text body;
    const struct gyre_script_text *keys, *arguments;
    int key_count, argument_count;
};

static void append_error(struct text *out, const char *text, size_t count) {
    struct text error = {0};
    append(&error, "ERR ", 4);
    append(&error, text, count);
    append_words(out, '-', error.bytes, error.count);
    free(error.bytes);
}

// Everything that may fail for want of memory, so that it is caught.
static int run_protected(lua_State *state) {
    const struct job *job = lua_touserdata(state, 1);
    struct run *run = run_of(state);
    open_libraries(state);
    set_texts(state, "KEYS", job->keys, job->key_count);
    set_texts(state, "ARGV", job->arguments, job->argument_count);
    if (job->body.count && *job->body.bytes == LUA_SIGNATURE[0]) return luaL_error(state, "only text can be loaded");
    if (luaL_loadbuffer(state, job->body.bytes, job->body.count, "@user_script"))
        return luaL_error(state, "Error compiling script (new function): %s", lua_tostring(state, -1));
    lua_pushvalue(state, LUA_GLOBALSINDEX);
    lua_createtable(state, 0, 3);
    lua_pushcfunction(state, missing_global);
    lua_setfield(state, -2, "__index");
    lua_pushcfunction(state, new_global);
    lua_setfield(state, -2, "__newindex");
    // Neither shown nor changed by getmetatable and setmetatable.
    lua_pushboolean(state, 0);
    lua_setfield(state, -2, "__metatable");
    lua_setmetatable(state, -2);
    lua_pop(state, 1);
    if (lua_pcall(state, 0, 1, 0) && !lua_istable(state, -1)) {
        size_t count;
        const char *text = luaL_optlstring(state, -1, "unknown error", &count);
        append_error(&run->out, text, count);
    } else append_value(state, run, &run->out, 0);
    return 0;
}

struct gyre_script_text gyre_script_run(
    struct gyre_script_text body, const struct gyre_script_text *keys, int key_count, const struct gyre_script_text *arguments,
    int argument_count, int version, gyre_script_call call, void *caller, size_t memory_max, int64_t milliseconds_max,
    int *was_stopped) {
    struct run run = {.call = call, .caller = caller, .memory_max = memory_max, .version = version};
    run.deadline = now_milliseconds() + milliseconds_max;
    struct job job = {body, keys, arguments, key_count, argument_count};
    lua_State *state = lua_newstate(allocate, &run);
    if (!state) run.was_stopped = 1;
    else {
        lua_sethook(state, look_at_clock, LUA_MASKCOUNT, INSTRUCTIONS_BETWEEN_LOOKS);
        if (lua_cpcall(state, run_protected, &job)) {
            const char *text = lua_tostring(state, -1);
            run.out.count = 0;
            append_error(&run.out, text ? text : "unknown error", text ? strlen(text) : 13);
        }
        lua_close(state);
    }
    free(run.answer.bytes);
    *was_stopped = run.was_stopped;
    return (struct gyre_script_text){run.out.bytes, run.out.count};
}

struct gyre_script_text gyre_script_check(struct gyre_script_text body) {
    struct text out = {0};
    struct run run = {.memory_max = 64 << 20};
    lua_State *state = lua_newstate(allocate, &run);
    if (!state) return (struct gyre_script_text){NULL, 0};
    if (body.count && *body.bytes == LUA_SIGNATURE[0]) append(&out, "only text can be loaded", 23);
    else if (luaL_loadbuffer(state, body.bytes, body.count, "@user_script")) {
        size_t count;
        const char *text = lua_tolstring(state, -1, &count);
        append(&out, text, count);
    }
    lua_close(state);
    return (struct gyre_script_text){out.bytes, out.count};
}
