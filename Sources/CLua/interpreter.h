// What the parts of a script process share. It has one thread, which switches between scripts while they wait for the node.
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

// process.c: the message to the node.

void gyre_begin_message(void);
// Adds to the last word, or begins one where that was ended.
void gyre_add_bytes(const void *bytes, size_t count);
void gyre_end_word(void);
void gyre_add_number(double number);
// Sends the message. The answer is valid until the next one. Does not return if the node ends the script.
struct word gyre_ask(enum gyre_script_kind kind, uint32_t value);
_Noreturn void gyre_exhausted(void);

// slots.c: each script that runs has a slot, with its own stack, Lua state and random number generator.

// Prepares the slots. Each runs `body`, which never returns.
void gyre_prepare_slots(void (*body)(void));
// Continues the slot until it calls `gyre_yield`.
void gyre_resume(uint32_t slot);
void gyre_yield(void);
// The slot that was resumed last.
uint32_t gyre_current_slot(void);

// fence.c

// Gives up files, sockets and further processes for good. True if a seccomp filter is in force.
bool gyre_fence(void);

// states.c

// Makes the state that every script begins with.
void gyre_prepare_states(const char *redis_version);
// A state that no script has run in, with the script of that hash on its stack, or the functions of a library. NULL if that is not kept.
lua_State *gyre_restore_state(struct word hash);
// The same from its text. Where that does not compile, NULL, and the message is the error.
lua_State *gyre_compile_state(struct word hash, struct word text);
// Saves the state of the script in slot `from`, if it has one, and brings back that of slot `to`.
void gyre_switch_state(uint32_t from, uint32_t to);
// Says that the state holds memory which only closing it gives back.
void gyre_note_foreign_memory(void);
// Ends the state. Returns the most bytes that it had, plus the size of the buffers for saved states.
size_t gyre_drop_state(void);

// libraries.c

// Gives a new state what scripts of Redis clients find there, and nothing of the machine.
void gyre_open_libraries(lua_State *state, const char *redis_version);
// As `luaL_loadbuffer`, for text only.
int gyre_load_text(lua_State *state, struct word text, const char *name);
// Raises an error that becomes the reply as it is, without a line number.
int gyre_raise(lua_State *state, const char *error);

// functions.c

// Adds what a library finds while it is loaded. The last step in making a state.
void gyre_open_functions(lua_State *state);
// Runs the text of a library, and pushes a table of its functions. Or pushes an error, and returns what goes before it.
const char *gyre_load_library(lua_State *state, struct word text);
// Adds the flags, names and descriptions of the functions at the top of the stack to the message.
void gyre_add_functions(lua_State *state);

// replies.c

// Pushes a reply in the Redis protocol as a value of Lua.
void gyre_push_reply(lua_State *state, struct word reply);
// Adds the value at the top of the stack to the message as a reply, and pops it.
void gyre_add_reply(lua_State *state);
// Makes the message the reply for the error at the top of the stack; `prefix` goes before one that is a text.
void gyre_add_error(lua_State *state, const char *prefix);

#endif
