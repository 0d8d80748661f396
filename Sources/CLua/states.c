// The states of Lua that scripts run in.
//
// A state lies in one arena, always at the same address. A copy of the arena from right after a script was compiled is copied back for each
// run. So a run costs neither compiling nor opening libraries, and finds nothing of the run before it. While another script has the
// arena, the state of a waiting script is kept as a copy too.
#include <stdlib.h>

#include "functions.h"
#include "libraries.h"
#include "messages.h"
#include "replies.h"
#include "states.h"

enum { ARENA_BYTES = 4 << 20, KEPT_MAX = 512, KEPT_BYTES_MAX = 16 << 20 };

struct heap {
    // Bytes of the arena that were given out; bytes that Lua has now, and had at most.
    size_t used, live, peak;
    // Whether the state has memory outside of the arena.
    bool has_spilled;
    // Whether the state belongs to a script that has not ended.
    bool is_running;
};

struct snapshot {
    char hash[HASH_BYTES];
    struct heap heap;
    char *bytes;
};

// The state of a script that waits while another one runs.
struct saved_state {
    struct heap heap;
    char *bytes;
    size_t capacity;
};

static char *arena;
static struct heap heap;
static lua_State *state;
static struct snapshot blank, kept[KEPT_MAX];
static size_t kept_count, kept_bytes;
static struct saved_state saved[gyre_script_slot_count];
// The sums of `heap.live` and of `capacity` in `saved`.
static size_t saved_live, saved_capacity;

static size_t aligned(size_t count) { return (count + 7) & ~(size_t)7; }

static void *checked(void *memory) {
    if (!memory) gyre_exhausted();
    return memory;
}

// Within the arena only the last piece can grow or be used again.
static void *allocate(void *context, void *old, size_t old_count, size_t count) {
    (void)context;
    heap.live += count - old_count;
    if (count > gyre_script_bytes_max || heap.live + saved_live > gyre_script_bytes_max) gyre_exhausted();
    if (heap.live > heap.peak) heap.peak = heap.live;
    size_t offset = (uintptr_t)old - (uintptr_t)arena;
    if (old && offset >= ARENA_BYTES) {
        if (count) return checked(realloc(old, count));
        free(old);
        return NULL;
    }
    bool can_grow = old && offset + aligned(old_count) == heap.used && offset + aligned(count) <= ARENA_BYTES;
    if (can_grow) heap.used = offset + aligned(count);
    if (can_grow || count <= old_count) return count ? old : NULL;
    void *new = arena + heap.used;
    if (heap.used + aligned(count) <= ARENA_BYTES) {
        heap.used += aligned(count);
    } else {
        heap.has_spilled = true;
        new = checked(malloc(count));
    }
    return old ? memcpy(new, old, old_count) : new;
}

static struct snapshot take_snapshot(void) {
    return (struct snapshot){.heap = heap, .bytes = memcpy(checked(malloc(heap.used)), arena, heap.used)};
}

static lua_State *restore(const struct snapshot *snapshot) {
    heap = snapshot->heap;
    heap.is_running = true;
    memcpy(arena, snapshot->bytes, heap.used);
    return state;
}

static void note_foreign_memory(void) { heap.has_spilled = true; }

void gyre_prepare_states(const char *redis_version) {
    arena = checked(malloc(ARENA_BYTES));
    state = lua_newstate(allocate, NULL);
    gyre_open_libraries(state, redis_version, note_foreign_memory);
    gyre_open_functions(state);
    lua_gc(state, LUA_GCCOLLECT, 0);
    blank = take_snapshot();
}

lua_State *gyre_restore_state(struct word hash) {
    for (size_t index = 0; index < kept_count && hash.count >= HASH_BYTES; index++) {
        if (!memcmp(kept[index].hash, hash.bytes, HASH_BYTES)) return restore(&kept[index]);
    }
    return NULL;
}

lua_State *gyre_compile_state(struct word hash, struct word text) {
    // Another slot may have compiled the script while this one waited for the text.
    if (gyre_restore_state(hash)) return state;
    const char *error = NULL;
    if (hash.count > HASH_BYTES) error = gyre_load_library(restore(&blank), text);
    else if (gyre_load_text(restore(&blank), text, "@user_script")) error = "ERR Error compiling script (new function): ";
    if (error) {
        gyre_add_error(state, error);
        return NULL;
    }
    // Or every run would begin with the collection that compiling has made due.
    lua_gc(state, LUA_GCCOLLECT, 0);
    if (heap.has_spilled || hash.count < HASH_BYTES) return state;
    if (kept_count == KEPT_MAX || kept_bytes + heap.used > KEPT_BYTES_MAX) {
        while (kept_count) free(kept[--kept_count].bytes);
        kept_bytes = 0;
    }
    kept[kept_count] = take_snapshot();
    memcpy(kept[kept_count++].hash, hash.bytes, HASH_BYTES);
    kept_bytes += heap.used;
    return state;
}

static void save(struct saved_state *copy) {
    if (copy->capacity < heap.used) {
        const size_t capacity = heap.used + heap.used / 4;
        free(copy->bytes);
        copy->bytes = checked(malloc(capacity));
        saved_capacity += capacity - copy->capacity;
        copy->capacity = capacity;
    }
    memcpy(copy->bytes, arena, heap.used);
    copy->heap = heap;
    saved_live += heap.live;
}

void gyre_switch_state(uint32_t from, uint32_t to) {
    if (heap.is_running) save(&saved[from]);
    heap = saved[to].heap;
    saved[to].heap = (struct heap){0};
    saved_live -= heap.live;
    if (heap.is_running) memcpy(arena, saved[to].bytes, heap.used);
}

size_t gyre_drop_state(void) {
    if (heap.has_spilled) lua_close(state);
    heap.has_spilled = false;
    heap.is_running = false;
    return heap.peak + saved_capacity;
}
