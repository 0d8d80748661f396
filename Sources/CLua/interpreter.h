// What the parts of a script process share. It has one thread, which switches between scripts while they wait for the node.
//
// Each part uses only those before it: slots, messages, replies, libraries, functions, states, process.
#ifndef GYRE_INTERPRETER_H
#define GYRE_INTERPRETER_H

#if !__has_include(<lua5.1/lua.h>)
#error "lua.h is missing. Debian and Ubuntu: apt-get install liblua5.1-0-dev lua-cjson-dev lua-bitop-dev"
#endif
#include <lua5.1/lauxlib.h>
#include <lua5.1/lua.h>
#include <lua5.1/lualib.h>
#include <string.h>

#include "scripts.h"

enum { HASH_BYTES = 40 };

struct word {
    const char *bytes;
    size_t count;
};

// What belongs to the script that runs.
extern struct run {
    // The versions of the Redis protocol that its client speaks, and that it has chosen with `redis.setresp`.
    int client_version, version;
    bool is_seeded, is_library;
} gyre_run;

#endif
