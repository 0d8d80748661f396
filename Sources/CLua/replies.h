// Converts between Lua values and replies in the Redis protocol.
#pragma once
#include "interpreter.h"

// Pushes a reply in the Redis protocol as a value of Lua.
void gyre_push_reply(lua_State *state, struct word reply);
// Adds the value at the top of the stack to the message as a reply, and pops it.
void gyre_add_reply(lua_State *state);
// Makes the message the reply for the error at the top of the stack; `prefix` goes before one that is a text.
void gyre_add_error(lua_State *state, const char *prefix);
