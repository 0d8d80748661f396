// A script process: how it is started, and its conversation with the node.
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

#include "interpreter.h"

static const char process_name[] = "gyre-script";

// A process that has needed more is replaced, which gives its memory back.
enum { GROWN_BYTES = 16 << 20 };

struct buffer {
    char *bytes;
    size_t count;
    size_t room;
};

// A message from the node, and its next unread word.
struct message {
    struct gyre_script_head head;
    const char *next;
};

struct job {
    struct message message;
    // A copy of the words, if they are needed after their batch has been replaced.
    struct buffer copy;
    jmp_buf abandoned;
};

static struct buffer in, out;
// The message for the slot that was resumed last.
static struct message received;
static struct job jobs[gyre_script_slot_count];

// The message that is being written to `out`: its offset, its number of words, and the offset of its unfinished word or 0.
static size_t message_start;
static uint32_t word_count;
static size_t word_start;

static void write_all(const char *bytes, size_t count) {
    while (count) {
        ssize_t done = write(STDOUT_FILENO, bytes, count);
        if (done <= 0) _exit(1);
        bytes += done;
        count -= (size_t)done;
    }
}

void gyre_exhausted(void) {
    const struct {
        uint32_t length;
        struct gyre_script_head head;
    } batch = {sizeof batch.head, {.kind = gyre_script_exhausted}};
    write_all((const char *)&batch, sizeof batch);
    _exit(1);
}

static void reserve(struct buffer *buffer, size_t count) {
    if (count <= buffer->room) return;
    buffer->room = count + count / 2 + 4096;
    if (!(buffer->bytes = realloc(buffer->bytes, buffer->room))) gyre_exhausted();
}

static uint32_t length_at(const char *bytes) {
    uint32_t length;
    memcpy(&length, bytes, sizeof length);
    return length;
}

// The two sides take turns, so nothing is ever read of the next batch.
static void receive_batch(void) {
    size_t wanted = sizeof(uint32_t);
    for (in.count = 0; in.count < wanted;) {
        reserve(&in, wanted);
        ssize_t done = read(STDIN_FILENO, in.bytes + in.count, in.room - in.count);
        if (done <= 0) _exit(0);
        in.count += (size_t)done;
        if (in.count >= sizeof(uint32_t)) wanted = sizeof(uint32_t) + length_at(in.bytes);
    }
}

static struct word next_word(struct message *message) {
    const struct word word = {message->next + sizeof(uint32_t), length_at(message->next)};
    message->next = word.bytes + word.count;
    return word;
}

static void append(const void *bytes, size_t count) {
    if (out.count + count > gyre_script_bytes_max) gyre_exhausted();
    reserve(&out, out.count + count);
    memcpy(out.bytes + out.count, bytes, count);
    out.count += count;
}

// Fills in the length that was left blank at `offset`.
static void set_length(size_t offset) {
    const uint32_t length = (uint32_t)(out.count - offset - sizeof length);
    memcpy(out.bytes + offset, &length, sizeof length);
}

static void begin_batch(void) {
    out.count = 0;
    append(&(uint32_t){0}, sizeof(uint32_t));
    message_start = out.count;
}

static void send_batch(void) {
    set_length(0);
    write_all(out.bytes, out.count);
}

void gyre_begin_message(void) {
    out.count = message_start;
    word_count = 0;
    word_start = 0;
    append(&(struct gyre_script_head){0}, sizeof(struct gyre_script_head));
}

void gyre_add_bytes(const void *bytes, size_t count) {
    if (!word_start) {
        word_start = out.count;
        append(&(uint32_t){0}, sizeof(uint32_t));
        word_count++;
    }
    append(bytes, count);
}

void gyre_end_word(void) {
    if (word_start) set_length(word_start);
    word_start = 0;
}

void gyre_add_number(double number) {
    gyre_end_word();
    append(&gyre_script_number, sizeof gyre_script_number);
    append(&number, sizeof number);
    word_count++;
}

static void end_message(enum gyre_script_kind kind, uint32_t value) {
    gyre_end_word();
    const uint32_t bytes = (uint32_t)(out.count - message_start - sizeof(struct gyre_script_head));
    const struct gyre_script_head head = {kind, gyre_current_slot(), value, word_count, bytes};
    memcpy(out.bytes + message_start, &head, sizeof head);
    message_start = out.count;
}

struct word gyre_ask(enum gyre_script_kind kind, uint32_t value) {
    end_message(kind, value);
    gyre_yield();
    // Past every pcall of the script.
    if (received.head.kind != gyre_script_answer) longjmp(jobs[gyre_current_slot()].abandoned, 1);
    return next_word(&received);
}

// A script gets them under that name, a function as an argument.
static void hand_texts(lua_State *state, const char *name, struct message *job, uint32_t count) {
    lua_createtable(state, (int)count, 0);
    for (uint32_t index = 1; index <= count; index++) {
        struct word text = next_word(job);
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
    const uint32_t kind = received.head.kind;
    job->message = received;
    struct word hash = next_word(&job->message);
    gyre_run = (struct run){.client_version = kind == gyre_script_run_resp3 ? 3 : 2, .version = 2};
    lua_State *state = gyre_restore_state(hash);
    if (!state) {
        // The answer will replace the batch that has the job's words.
        reserve(&job->copy, received.head.bytes);
        job->message.next = memcpy(job->copy.bytes, received.next, received.head.bytes);
        hash = next_word(&job->message);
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
        if (!setjmp(job->abandoned)) do_job(job);
        const size_t used_bytes = gyre_drop_state() + job->copy.room + in.room + out.room;
        free(job->copy.bytes);
        job->copy = (struct buffer){0};
        end_message(gyre_script_result, used_bytes > GROWN_BYTES);
        gyre_yield();
    }
}

static void serve_batch(void) {
    receive_batch();
    begin_batch();
    for (size_t offset = sizeof(uint32_t); offset < in.count;) {
        memcpy(&received.head, in.bytes + offset, sizeof received.head);
        received.next = in.bytes + offset + sizeof received.head;
        offset += sizeof received.head + received.head.bytes;
        gyre_begin_message();
        gyre_resume(received.head.slot);
    }
    send_batch();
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
    begin_batch();
    gyre_begin_message();
    end_message(gyre_script_ready, gyre_fence());
    send_batch();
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
