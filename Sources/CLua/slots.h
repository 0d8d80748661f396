// Each script that runs has a slot, with its own stack, Lua state and random number generator.
#pragma once
#include "interpreter.h"

// Prepares the slots. Each runs `body`, which never returns.
void gyre_prepare_slots(void (*body)(void));
// Continues the slot until it calls `gyre_yield`.
void gyre_resume(uint32_t slot);
void gyre_yield(void);
// The slot that was resumed last.
uint32_t gyre_current_slot(void);
