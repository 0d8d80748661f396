// The environment of a script.
#pragma once
#include "interpreter.h"

// Gives a new state what scripts of Redis clients find there, and nothing of the machine. `on_foreign_memory` is called when
// the state gets memory that only closing it gives back.
void gyre_open_libraries(lua_State *state, const char *redis_version, void (*on_foreign_memory)(void));
// As `luaL_loadbuffer`, for text only.
int gyre_load_text(lua_State *state, struct word text, const char *name);
// Raises an error that becomes the reply as it is, without a line number.
int gyre_raise(lua_State *state, const char *error);
