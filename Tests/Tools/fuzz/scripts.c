// For libFuzzer: the C code of script processes that reads users' bytes. The first byte chooses what reads the others.
#include <stdlib.h>

#include "libraries.h"
#include "messages.h"
#include "replies.h"

struct run gyre_run;

// In place of the node. Every command gets the input as its reply, and every byte of a message is looked at.
static struct word input;
static size_t message_bytes;
static volatile char seen;
static lua_State *state;

void gyre_exhausted(void) {
    luaL_error(state, "out of memory");
    abort();
}
void gyre_begin_message(void) { message_bytes = 0; }
void gyre_add_bytes(const void *bytes, size_t count) {
    for (size_t index = 0; index < count; index++) seen = ((const char *)bytes)[index];
    if ((message_bytes += count) > 1 << 20) gyre_exhausted();
}
void gyre_end_word(void) {}
void gyre_add_number(double number) {}
static void note_foreign_memory(void) {}
struct word gyre_ask(enum gyre_script_kind kind, uint32_t value) { return input; }

static void *allocate(void *context, void *old, size_t old_count, size_t count) {
    if (count) return count > 1 << 20 ? NULL : realloc(old, count);
    free(old);
    return NULL;
}

// A format of struct is the first line of the input.
static const char *const scripts[] = {
    "return {cmsgpack.unpack(cmsgpack.pack(cmsgpack.unpack(...)))}",
    "local format, data = (...):match('([^\\n]*)\\n?(.*)') return {struct.pack(format, struct.unpack(format, data))}",
    "local format, data = (...):match('([^\\n]*)\\n?(.*)') return {struct.unpack(format, data:sub(10), (cmsgpack.unpack(data:sub(1, 9))))}",
    "local format, data = (...):match('([^\\n]*)\\n?(.*)') pcall(struct.size, format) return struct.pack(format, cmsgpack.unpack(data))",
    "return redis.pcall('get')",
    "return redis.error_reply(...)",
    "return redis.call(cmsgpack.unpack(...))",
};

static int run_script(lua_State *state) {
    lua_pushlstring(state, input.bytes, input.count);
    lua_call(state, 1, 1);
    gyre_begin_message();
    gyre_add_reply(state);
    return 0;
}

int LLVMFuzzerTestOneInput(const uint8_t *bytes, size_t count) {
    if (count < 2) return 0;
    input = (struct word){(const char *)bytes + 1, count - 1};
    gyre_run = (struct run){.client_version = 2 + (*bytes & 1), .version = 2 + (*bytes >> 1 & 1)};
    state = lua_newstate(allocate, NULL);
    gyre_open_libraries(state, "7.4.0", note_foreign_memory);
    lua_pushcfunction(state, run_script);
    if (luaL_loadstring(state, scripts[(*bytes >> 2) % (sizeof scripts / sizeof *scripts)])) abort();
    if (lua_pcall(state, 1, 0, 0)) gyre_add_error(state, "ERR ");
    lua_close(state);
    return 0;
}
