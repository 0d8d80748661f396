#include "messages.h"

#include <stdlib.h>
#include <unistd.h>

#include "slots.h"

struct message gyre_received;
jmp_buf gyre_abandoned[gyre_script_slot_count];

static struct buffer in, out;
// The offset of the next message in `in`.
static size_t in_offset;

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

void gyre_reserve(struct buffer *buffer, size_t count) {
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
void gyre_receive_batch(void) {
    size_t wanted = sizeof(uint32_t);
    for (in.count = 0; in.count < wanted;) {
        gyre_reserve(&in, wanted);
        ssize_t done = read(STDIN_FILENO, in.bytes + in.count, in.room - in.count);
        if (done <= 0) _exit(0);
        in.count += (size_t)done;
        if (in.count >= sizeof(uint32_t)) wanted = sizeof(uint32_t) + length_at(in.bytes);
    }
    in_offset = sizeof(uint32_t);
}

bool gyre_take_message(void) {
    if (in_offset >= in.count) return false;
    memcpy(&gyre_received.head, in.bytes + in_offset, sizeof gyre_received.head);
    gyre_received.next = in.bytes + in_offset + sizeof gyre_received.head;
    in_offset += sizeof gyre_received.head + gyre_received.head.bytes;
    return true;
}

size_t gyre_batch_bytes(void) { return in.room + out.room; }

struct word gyre_next_word(struct message *message) {
    const struct word word = {message->next + sizeof(uint32_t), length_at(message->next)};
    message->next = word.bytes + word.count;
    return word;
}

static void append(const void *bytes, size_t count) {
    if (out.count + count > gyre_script_bytes_max) gyre_exhausted();
    gyre_reserve(&out, out.count + count);
    memcpy(out.bytes + out.count, bytes, count);
    out.count += count;
}

// Fills in the length that was left blank at `offset`.
static void set_length(size_t offset) {
    const uint32_t length = (uint32_t)(out.count - offset - sizeof length);
    memcpy(out.bytes + offset, &length, sizeof length);
}

void gyre_begin_batch(void) {
    out.count = 0;
    append(&(uint32_t){0}, sizeof(uint32_t));
    message_start = out.count;
}

void gyre_send_batch(void) {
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

void gyre_end_message(enum gyre_script_kind kind, uint32_t value) {
    gyre_end_word();
    const uint32_t bytes = (uint32_t)(out.count - message_start - sizeof(struct gyre_script_head));
    const struct gyre_script_head head = {kind, gyre_current_slot(), value, word_count, bytes};
    memcpy(out.bytes + message_start, &head, sizeof head);
    message_start = out.count;
}

struct word gyre_ask(enum gyre_script_kind kind, uint32_t value) {
    gyre_end_message(kind, value);
    gyre_yield();
    // Past every pcall of the script.
    if (gyre_received.head.kind != gyre_script_answer) longjmp(gyre_abandoned[gyre_current_slot()], 1);
    return gyre_next_word(&gyre_received);
}
