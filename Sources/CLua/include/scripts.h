#pragma once
#include <stdbool.h>
#include <stdint.h>

/// Script processes, and what a node and such a process say to each other over two pipes
/// (docs/internals/transactions.md#scripts).

/// The two sides take turns to send a batch, which is its length in 32 bits followed by messages. A batch from the process has one
/// message for each message of the batch before it. All numbers are in the machine's byte order.
///
/// A message is this head and `count` words in `bytes` bytes. A word is its length in 32 bits and that many bytes.
struct gyre_script_head {
    uint32_t kind;
    /// Which of the running scripts the message concerns.
    uint32_t slot;
    uint32_t value;
    uint32_t count;
    uint32_t bytes;
};

/// The number of scripts that a process can interleave. A script that runs alone has slot 0, which has the largest stack.
enum { gyre_script_slot_count = 16 };

/// In place of a length: the word is a double, which the node writes out as Redis does.
static const uint32_t gyre_script_number = UINT32_MAX;
/// The memory of the scripts in a process, and the maximum length of a batch from that process.
static const uint32_t gyre_script_bytes_max = 64 << 20;

enum gyre_script_kind {
    /// To the process: run the script whose hash is the first word. `value` words of KEYS and then ARGV follow; the kind says what the client speaks.
    /// Behind the hash of a library, that word has a colon and the name of a function.
    gyre_script_run_resp2 = 1,
    gyre_script_run_resp3,
    /// To the process: only compile it. The result has no word, or an error, or `+` and the functions of a library.
    gyre_script_compile,
    /// To the process: the one word that it has asked for.
    gyre_script_answer,
    /// To the process, in place of an answer: end the script. The result has no word.
    gyre_script_abandon,
    /// From a process that has started; `value` is 1 if it has a seccomp filter.
    gyre_script_ready,
    /// Asks for the text of the script.
    gyre_script_text,
    /// Asks for the reply to a command, in version `value` of the Redis protocol.
    gyre_script_call,
    /// Asks whether the user may run a command: `:1`, `:0` or an error.
    gyre_script_check,
    /// Asks for the SHA-1 of a word.
    gyre_script_sha1,
    /// The words together are the reply of the script. With a `value` of 1 the process has grown, and is better replaced.
    gyre_script_result,
    /// The scripts have used up their memory, and the process ends. This message is alone in its batch.
    gyre_script_exhausted,
};

/// Starts a script process, which ends at the latest with the calling thread. Returns its ID, or an errno below zero. The pipes do not block.
int gyre_script_spawn(const char *redis_version, int *to_process, int *from_process);

/// Whether the system has seccomp filters.
bool gyre_script_has_seccomp(void);
