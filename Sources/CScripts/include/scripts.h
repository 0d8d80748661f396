#pragma once
#include <stddef.h>
#include <stdint.h>

/// Runs one script in an environment of its own: what scripts of Redis clients find there, and nothing of the machine.

/// Does a command of the script. `words` are `count` texts with their lengths; the answer is handed to `gyre_script_answer` in version 2 of
/// the Redis protocol. With a `count` of -1 it is the plain SHA-1 of the one word, in hexadecimal digits.
/// A command that gets no answer stops the script.
typedef void (*gyre_script_call)(void *caller, int count, const char *const *words, const size_t *lengths, void *answer);

/// Takes the answer of a `gyre_script_call`; copies it.
void gyre_script_answer(void *answer, const char *bytes, size_t count);

struct gyre_script_text {
    const char *bytes;
    size_t count;
};

/// Returns what the script answers, in that version of the Redis protocol; `bytes` has to be freed. An error of the script is an error there.
/// `memory_max` in bytes and `milliseconds_max` of processor time end a script that takes more, and then nothing of it may count: `*was_stopped` is 1.
struct gyre_script_text gyre_script_run(
    struct gyre_script_text body, const struct gyre_script_text *keys, int key_count, const struct gyre_script_text *arguments,
    int argument_count, int version, gyre_script_call call, void *caller, size_t memory_max, int64_t milliseconds_max,
    int *was_stopped);

/// What is wrong with the text of a script; `bytes` is NULL for nothing, and has to be freed otherwise.
struct gyre_script_text gyre_script_check(struct gyre_script_text body);
