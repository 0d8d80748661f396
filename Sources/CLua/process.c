// A script process: how it is started, and how it runs the jobs of its node.
#define _GNU_SOURCE
#include <errno.h>
#include <fcntl.h>
#include <setjmp.h>
#include <signal.h>
#include <spawn.h>
#include <stdlib.h>
#include <sys/auxv.h>
#include <sys/prctl.h>
#include <unistd.h>

#include "fence.h"
#include "functions.h"
#include "messages.h"
#include "replies.h"
#include "slots.h"
#include "states.h"

static const char process_name[] = "gyre-script";

// A process that has needed more is replaced, which gives its memory back.
enum { GROWN_BYTES = 16 << 20 };

struct job {
    struct message message;
    // A copy of the words, if they are needed after their batch has been replaced.
    struct buffer copy;
};

static struct job jobs[gyre_script_slot_count];

// A script gets them under that name, a function as an argument.
static void hand_texts(lua_State *state, const char *name, struct message *job, uint32_t count) {
    lua_createtable(state, (int)count, 0);
    for (uint32_t index = 1; index <= count; index++) {
        struct word text = gyre_next_word(job);
        lua_pushlstring(state, text.bytes, text.count);
        lua_rawseti(state, -2, (int)index);
    }
    if (gyre_run.is_library) return;
    lua_pushstring(state, name);
    lua_insert(state, -2);
    lua_rawset(state, LUA_GLOBALSINDEX);
}

// Its argument is the script.
static int run_script(lua_State *state) {
    struct message *job = &jobs[gyre_current_slot()].message;
    hand_texts(state, "KEYS", job, job->head.value);
    hand_texts(state, "ARGV", job, job->head.count - 1 - job->head.value);
    lua_call(state, lua_gettop(state) - 1, 1);
    gyre_begin_message();
    gyre_add_reply(state);
    return 0;
}

// Leaves the result in `out`.
static void do_job(struct job *job) {
    const uint32_t kind = gyre_received.head.kind;
    job->message = gyre_received;
    struct word hash = gyre_next_word(&job->message);
    gyre_run = (struct run){.client_version = kind == gyre_script_run_resp3 ? 3 : 2, .version = 2};
    lua_State *state = gyre_restore_state(hash);
    if (!state) {
        // The answer will replace the batch that has the job's words.
        gyre_reserve(&job->copy, gyre_received.head.bytes);
        job->message.next = memcpy(job->copy.bytes, gyre_received.next, gyre_received.head.bytes);
        hash = gyre_next_word(&job->message);
        state = gyre_compile_state(hash, gyre_ask(gyre_script_text, 0));
    }
    if (!state) return;
    gyre_begin_message();
    if (hash.count > HASH_BYTES) {
        if (kind == gyre_script_compile) return gyre_add_functions(state);
        lua_pushlstring(state, hash.bytes + HASH_BYTES + 1, hash.count - HASH_BYTES - 1);
        lua_rawget(state, -2);
        gyre_run.is_library = true;
    }
    if (kind == gyre_script_compile) return;
    lua_pushcfunction(state, run_script);
    lua_insert(state, -2);
    if (lua_pcall(state, 1, 0, 0)) gyre_add_error(state, "ERR ");
}

// Runs the jobs of one slot, on that slot's stack.
static void serve_slot(void) {
    struct job *const job = &jobs[gyre_current_slot()];
    while (true) {
        if (!setjmp(gyre_abandoned[gyre_current_slot()])) do_job(job);
        const size_t used_bytes = gyre_drop_state() + job->copy.room + gyre_batch_bytes();
        free(job->copy.bytes);
        job->copy = (struct buffer){0};
        gyre_end_message(gyre_script_result, used_bytes > GROWN_BYTES);
        gyre_yield();
    }
}

static void serve_batch(void) {
    gyre_receive_batch();
    gyre_begin_batch();
    while (gyre_take_message()) {
        const uint32_t slot = gyre_received.head.slot;
        gyre_begin_message();
        if (slot != gyre_current_slot()) gyre_switch_state(gyre_current_slot(), slot);
        gyre_resume(slot);
    }
    gyre_send_batch();
}

// The same program is the node and its script processes. These never come to `main`, so they have no thread and no memory of the Swift runtime.
// glibc hands the arguments of `main` to constructors too.
__attribute__((constructor(101))) static void serve_scripts(int count, char **words) {
    if (count != 2 || strcmp(words[0], process_name)) return;
    prctl(PR_SET_NAME, process_name, 0, 0, 0);
    prctl(PR_SET_PDEATHSIG, SIGKILL, 0, 0, 0);
    // systemd and terminals send these to all processes of a node, which finishes its scripts before it stops.
    static const int ignored[] = {SIGTERM, SIGINT, SIGHUP};
    for (size_t index = 0; index < sizeof ignored / sizeof *ignored; index++) signal(ignored[index], SIG_IGN);
    gyre_prepare_states(words[1]);
    gyre_prepare_slots(serve_slot);
    gyre_begin_batch();
    gyre_begin_message();
    gyre_end_message(gyre_script_ready, gyre_fence());
    gyre_send_batch();
    while (true) serve_batch();
}

static int spawn(pid_t *process, const char *redis_version, int input, int output) {
    // Through /proc it is the file that runs, also after an upgrade has replaced that.
    const char *program = access("/proc/self/exe", X_OK) == 0 ? "/proc/self/exe" : (const char *)getauxval(AT_EXECFN);
    // The node's environment may hold secrets.
    char *environment[] = {NULL, NULL};
    for (char **entry = environ; *entry; entry++) {
        if (!strncmp(*entry, "LD_LIBRARY_PATH=", 16)) environment[0] = *entry;
    }
    posix_spawn_file_actions_t actions;
    int error = posix_spawn_file_actions_init(&actions);
    if (error) return error;
    error = posix_spawn_file_actions_adddup2(&actions, input, STDIN_FILENO);
    if (!error) error = posix_spawn_file_actions_adddup2(&actions, output, STDOUT_FILENO);
    if (!error) error = posix_spawn_file_actions_addclosefrom_np(&actions, STDERR_FILENO);
    char *words[] = {(char *)process_name, (char *)redis_version, NULL};
    if (!error) error = posix_spawn(process, program, &actions, NULL, words, environment);
    posix_spawn_file_actions_destroy(&actions);
    return error;
}

int gyre_script_spawn(const char *redis_version, int *to_process, int *from_process) {
    int down[2] = {-1, -1}, up[2] = {-1, -1};
    pid_t process = 0;
    int error = pipe2(down, O_CLOEXEC) || pipe2(up, O_CLOEXEC) ? errno : spawn(&process, redis_version, down[0], up[1]);
    int ends[] = {down[0], up[1], *to_process = down[1], *from_process = up[0]};
    for (int index = 0; index < 4; index++) {
        if (index < 2 || error) close(ends[index]);
        else fcntl(ends[index], F_SETFL, O_NONBLOCK);
    }
    return error ? -error : process;
}
