// The Lua states of scripts.
#pragma once
#include "interpreter.h"

// Makes the state that every script begins with.
void gyre_prepare_states(const char *redis_version);
// A state that no script has run in, with the script of that hash on its stack, or the functions of a library. NULL if that is not kept.
lua_State *gyre_restore_state(struct word hash);
// The same from its text. Where that does not compile, NULL, and the message is the error.
lua_State *gyre_compile_state(struct word hash, struct word text);
// Saves the state of the script in slot `from`, if it has one, and brings back that of slot `to`.
void gyre_switch_state(uint32_t from, uint32_t to);
// Ends the state. Returns the most bytes that it had, plus the size of the buffers for saved states.
size_t gyre_drop_state(void);
