// The Redis protocol (RESP2).
#define _GNU_SOURCE
#include <err.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "load.h"

// An upper bound for the lengths and line endings around one word.
enum { FRAMING_BYTES = 64 };

struct connection {
    int socket;
    struct outcome *outcome;
    size_t buffered_bytes;
    char input[MAX_VALUE_BYTES + FRAMING_BYTES];
};

struct connection *connection_open(int socket, struct outcome *outcome) {
    struct connection *connection = allocate(1, sizeof *connection);
    connection->socket = socket;
    connection->outcome = outcome;
    return connection;
}

void connection_send(struct connection *connection, const struct request *request) {
    static char output[8 * MAX_VALUE_BYTES];
    char *end = output;
    for (size_t index = 0; index < request->command_count; index++) {
        const struct command *command = &request->commands[index];
        end += sprintf(end, "*%zu\r\n", command->word_count);
        for (size_t position = 0; position < command->word_count; position++) {
            struct bytes word = expand(command->words[position]);
            if (end - output + word.count + FRAMING_BYTES > sizeof output) {
                errx(1, "a request can have at most %zu bytes", sizeof output);
            }
            end += sprintf(end, "$%zu\r\n", word.count);
            end = mempcpy(end, word.start, word.count);
            end = stpcpy(end, "\r\n");
        }
    }
    write_all(connection->socket, output, end - output);
}

// Returns the size of the first element in `input`, or 0 if it is incomplete. The members of an array count as further
// replies.
static size_t consume_element(const char *input, size_t available, struct outcome *outcome) {
    const char *newline = memchr(input, '\n', available);
    if (!newline) return 0;
    size_t size = newline + 1 - input;
    long length = atol(input + 1);
    switch (input[0]) {
    case '$':
        if (length < 0) {
            outcome->misses++;
            break;
        }
        if (length > MAX_VALUE_BYTES) errx(1, "a value can have at most %d bytes", MAX_VALUE_BYTES);
        size += length + strlen("\r\n");
        if (size > available) return 0;
        break;
    case '*':
        if (length > 0) outcome->pending_replies += length;
        break;
    case '-':
        outcome->errors++;
        if (strncmp(input, "-OVERLOADED", strlen("-OVERLOADED")) == 0) {
            outcome->overloaded++;
        } else {
            print_first_error(input, size - strlen("\r\n"));
        }
        break;
    }
    outcome->pending_replies--;
    return size;
}

void connection_receive(struct connection *connection) {
    char *input = connection->input;
    size_t available = connection->buffered_bytes;
    available += read_some(connection->socket, input + available, sizeof connection->input - available);
    size_t size;
    while ((size = consume_element(input, available, connection->outcome)) > 0) {
        input += size;
        available -= size;
    }
    memmove(connection->input, input, available);
    connection->buffered_bytes = available;
}
