// Libraries of Redis functions.
#pragma once
#include "interpreter.h"

// Adds what a library finds while it is loaded. The last step in making a state.
void gyre_open_functions(lua_State *state);
// Runs the text of a library, and pushes a table of its functions. Or pushes an error, and returns what goes before it.
const char *gyre_load_library(lua_State *state, struct word text);
// Adds the flags, names and descriptions of the functions at the top of the stack to the message.
void gyre_add_functions(lua_State *state);
