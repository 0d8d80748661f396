// The batches of messages that a script process exchanges with its node.
#pragma once
#include "interpreter.h"

#include <setjmp.h>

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

// The message for the slot that was resumed last.
extern struct message gyre_received;
// Where the script of each slot continues if the node ends it.
extern jmp_buf gyre_abandoned[gyre_script_slot_count];

void gyre_reserve(struct buffer *buffer, size_t count);
struct word gyre_next_word(struct message *message);
// The memory that the two batches use.
size_t gyre_batch_bytes(void);

// Waits for the next batch from the node.
void gyre_receive_batch(void);
// Moves the next message of that batch to `gyre_received`. False if there is none.
bool gyre_take_message(void);

void gyre_begin_batch(void);
void gyre_send_batch(void);

void gyre_begin_message(void);
// Adds to the last word, or begins one where that was ended.
void gyre_add_bytes(const void *bytes, size_t count);
void gyre_end_word(void);
void gyre_add_number(double number);
void gyre_end_message(enum gyre_script_kind kind, uint32_t value);
// Sends the message. The answer is valid until the next one. Does not return if the node ends the script.
struct word gyre_ask(enum gyre_script_kind kind, uint32_t value);
_Noreturn void gyre_exhausted(void);
