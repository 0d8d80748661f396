// Confines a script process.
#pragma once
#include "interpreter.h"

// Gives up files, sockets and further processes for good. True if a seccomp filter is in force.
bool gyre_fence(void);
