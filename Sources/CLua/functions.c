// Function libraries: what their text finds while it is loaded, and the functions that it registers.
#include <arpa/inet.h>
#include <strings.h>

#include "functions.h"
#include "libraries.h"
#include "messages.h"

// In the registry: the globals of a library, and while it is loaded its functions.
static const char globals_key[] = "library", functions_key[] = "functions";
// As in FunctionLibrary.swift.
static const char *const flag_names[] = {"no-writes", "allow-oom", "allow-stale", "no-cluster", "allow-cross-slot-keys", NULL};
enum { HAS_DESCRIPTION = 0x80 };
// Where the arguments of `register_function` are put on the stack.
enum { NAME = 1, CALLBACK, DESCRIPTION, FLAGS };

// The tables that every state begins with lie between these two addresses of its arena.
static uintptr_t first_built_in, last_built_in;

void *__real_luaH_set(lua_State *state, void *table, const void *key);
void luaG_runerror(lua_State *state, const char *format, ...);

// Every assignment to a field comes here. A library must not change what is built in: its next call would not find the change.
void *__wrap_luaH_set(lua_State *state, void *table, const void *key) {
    if (gyre_run.is_library && (uintptr_t)table >= first_built_in && (uintptr_t)table <= last_built_in) {
        luaG_runerror(state, "Attempt to modify a readonly table");
    }
    return __real_luaH_set(state, table, key);
}

static void require(lua_State *state, bool condition, const char *error) {
    if (!condition) gyre_raise(state, error);
}

static void spread_named(lua_State *state) {
    static const struct {
        const char *name;
        int type;
        const char *error;
    } known[] = {
        {"function_name", LUA_TSTRING, "ERR function_name argument given to redis.register_function must be a string"},
        {"callback", LUA_TFUNCTION, "ERR callback argument given to redis.register_function must be a function"},
        {"description", LUA_TSTRING, "ERR description argument given to redis.register_function must be a string"},
        {"flags", LUA_TTABLE, "ERR flags argument to redis.register_function must be a table representing function flags"}};
    require(state, lua_istable(state, 1),
            "ERR calling redis.register_function with a single argument is only applicable to Lua table (representing named arguments).");
    lua_settop(state, 1 + FLAGS);
    for (lua_pushnil(state); lua_next(state, 1);) {
        const char *name = lua_type(state, -2) == LUA_TSTRING ? lua_tostring(state, -2) : "";
        int index = 0;
        while (index < FLAGS && strcasecmp(name, known[index].name)) index++;
        require(state, index < FLAGS, "ERR unknown argument given to redis.register_function");
        require(state, lua_type(state, -1) == known[index].type, known[index].error);
        lua_replace(state, 2 + index);
    }
    lua_remove(state, 1);
    require(state, !lua_isnil(state, NAME), "ERR redis.register_function must get a function name argument");
    require(state, !lua_isnil(state, CALLBACK), "ERR redis.register_function must get a callback argument");
}

static char flag_bits(lua_State *state) {
    int bits = lua_isnil(state, DESCRIPTION) ? 0 : HAS_DESCRIPTION;
    for (int place = (int)lua_objlen(state, FLAGS); place > 0; place--, lua_pop(state, 1)) {
        lua_rawgeti(state, FLAGS, place);
        const char *name = lua_isstring(state, -1) ? lua_tostring(state, -1) : "";
        int index = 0;
        while (flag_names[index] && strcasecmp(name, flag_names[index])) index++;
        require(state, flag_names[index], "ERR unknown flag given");
        bits |= 1 << index;
    }
    return (char)bits;
}

// Pushes the length of a text, and the text.
static void push_counted(lua_State *state, int slot) {
    size_t count;
    const char *bytes = luaL_optlstring(state, slot, "", &count);
    lua_pushlstring(state, (const char *)&(uint32_t){htonl((uint32_t)count)}, sizeof(uint32_t));
    lua_pushlstring(state, bytes, count);
}

// The table of functions has each under its name, and their entries for the node as a list. The node judges the names.
static int register_function(lua_State *state) {
    int count = lua_gettop(state);
    require(state, count == 1 || count == 2, "ERR wrong number of arguments to redis.register_function");
    if (count == 1) spread_named(state);
    lua_settop(state, FLAGS);
    require(state, lua_tostring(state, NAME), "ERR first argument to redis.register_function must be a string");
    require(state, lua_isfunction(state, CALLBACK), "ERR second argument to redis.register_function must be a function");
    lua_getfield(state, LUA_REGISTRYINDEX, functions_key);
    require(state, lua_istable(state, -1), "ERR redis.register_function can only be called on FUNCTION LOAD command");
    lua_pushlstring(state, &(char){flag_bits(state)}, 1);
    push_counted(state, NAME);
    push_counted(state, DESCRIPTION);
    lua_concat(state, 5);
    lua_rawseti(state, -2, (int)lua_objlen(state, -2) + 1);
    lua_pushvalue(state, NAME);
    lua_pushvalue(state, CALLBACK);
    lua_rawset(state, -3);
    return 0;
}

void gyre_open_functions(lua_State *state) {
    static const char *const shared[] = {"log",         "LOG_DEBUG",     "LOG_VERBOSE",      "LOG_NOTICE",
                                         "LOG_WARNING", "REDIS_VERSION", "REDIS_VERSION_NUM"};
    lua_getglobal(state, "redis");
    lua_newtable(state);
    for (size_t index = 0; index < sizeof shared / sizeof *shared; index++) {
        lua_getfield(state, -2, shared[index]);
        lua_setfield(state, -2, shared[index]);
    }
    lua_pushcfunction(state, register_function);
    lua_setfield(state, -2, "register_function");
    lua_newtable(state);
    for (int index = 0; index < 2; index++) {
        lua_pushvalue(state, -2);
        lua_setfield(state, -2, index ? "server" : "redis");
    }
    for (int slot = -3; slot <= -2; slot++) {
        lua_getmetatable(state, LUA_GLOBALSINDEX);
        lua_setmetatable(state, slot);
    }
    first_built_in = (uintptr_t)lua_topointer(state, LUA_GLOBALSINDEX);
    last_built_in = (uintptr_t)lua_topointer(state, -1);
    lua_setfield(state, LUA_REGISTRYINDEX, globals_key);
    lua_pop(state, 2);
}

const char *gyre_load_library(lua_State *state, struct word text) {
    lua_newtable(state);
    lua_pushvalue(state, -1);
    lua_setfield(state, LUA_REGISTRYINDEX, functions_key);
    lua_getfield(state, LUA_REGISTRYINDEX, globals_key);
    if (gyre_load_text(state, text, "@user_function")) return "ERR Error compiling function: ";
    lua_pushvalue(state, -2);
    lua_setfenv(state, -2);
    gyre_run.is_library = true;
    bool has_failed = lua_pcall(state, 0, 0, 0);
    gyre_run.is_library = false;
    if (has_failed) {
        if (!lua_istable(state, -1)) return "ERR Error registering functions: ERR ";
        lua_pushliteral(state, "err");
        lua_rawget(state, -2);
        return "ERR Error registering functions: ";
    }
    // When they are called, its functions find all that a script does.
    for (lua_pushnil(state); lua_next(state, LUA_GLOBALSINDEX); lua_rawset(state, -4)) {
        lua_pushvalue(state, -2);
        lua_insert(state, -2);
    }
    lua_pushnil(state);
    lua_setfield(state, LUA_REGISTRYINDEX, functions_key);
    lua_pop(state, 1);
    return NULL;
}

void gyre_add_functions(lua_State *state) {
    gyre_add_bytes("+", 1);
    for (int index = 1, count = (int)lua_objlen(state, -1); index <= count; index++, lua_pop(state, 1)) {
        lua_rawgeti(state, -1, index);
        gyre_add_bytes(lua_tostring(state, -1), lua_objlen(state, -1));
    }
}
