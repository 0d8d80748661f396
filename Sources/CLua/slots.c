// Coroutines for scripts, so that one exchange with the node carries the calls of many.
//
// Lua 5.1 cannot yield across `pcall` or a metamethod, so each script has its own C stack.
#define _GNU_SOURCE
#include <stdlib.h>
#include <sys/mman.h>
#include <ucontext.h>
#include <unistd.h>

#include "slots.h"

// A script that overflows a small stack ends the process, and then runs again alone, on the first stack.
enum { FIRST_STACK_BYTES = 8 << 20, OTHER_STACK_BYTES = 512 << 10, GUARD_BYTES = 1 << 20 };

// This size selects the generator that `rand` uses by default.
enum { RANDOM_STATE_WORDS = 32 };

struct slot {
    ucontext_t context;
    struct run run;
    int32_t random_state[RANDOM_STATE_WORDS];
};

struct run gyre_run;

static struct slot slots[gyre_script_slot_count];
static ucontext_t scheduler;
static uint32_t current;

// The inaccessible pages below the stack turn an overflow into a crash.
static void *make_stack(size_t bytes) {
    char *memory = mmap(NULL, GUARD_BYTES + bytes, PROT_NONE, MAP_PRIVATE | MAP_ANONYMOUS | MAP_STACK, -1, 0);
    if (memory == MAP_FAILED || mprotect(memory + GUARD_BYTES, bytes, PROT_READ | PROT_WRITE)) _exit(1);
    return memory + GUARD_BYTES;
}

static void prepare_slot(struct slot *slot, size_t stack_bytes, void (*body)(void)) {
    initstate(1, (char *)slot->random_state, sizeof slot->random_state);
    if (getcontext(&slot->context)) _exit(1);
    slot->context.uc_stack = (stack_t){.ss_sp = make_stack(stack_bytes), .ss_size = stack_bytes};
    slot->context.uc_link = NULL;
    makecontext(&slot->context, body, 0);
}

void gyre_prepare_slots(void (*body)(void)) {
    for (uint32_t index = 0; index < gyre_script_slot_count; index++) {
        prepare_slot(&slots[index], index == 0 ? FIRST_STACK_BYTES : OTHER_STACK_BYTES, body);
    }
    setstate((char *)slots[current].random_state);
}

void gyre_resume(uint32_t slot) {
    if (slot != current) {
        slots[current].run = gyre_run;
        gyre_run = slots[slot].run;
        setstate((char *)slots[slot].random_state);
        current = slot;
    }
    if (swapcontext(&scheduler, &slots[slot].context)) _exit(1);
}

void gyre_yield(void) {
    if (swapcontext(&slots[current].context, &scheduler)) _exit(1);
}

uint32_t gyre_current_slot(void) { return current; }
