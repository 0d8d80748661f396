// The interface between the load generator's loop and a protocol. main.c is linked with either resp.c or etcd.c.
#pragma once

#include <stddef.h>

enum { MAX_VALUE_BYTES = 1 << 20 };

struct command {
    char **words;
    size_t word_count;
};

// The commands that a client sends at once.
struct request {
    struct command *commands;
    size_t command_count;
};

struct bytes {
    const char *start;
    size_t count;
};

// What has arrived in reply to one request.
struct outcome {
    long pending_replies;
    long errors;
    // How many of the errors were OVERLOADED.
    long overloaded;
    // Reads that found no value.
    long misses;
};

// Implemented by the protocol. The socket is blocking, so `connection_receive` reads from it only once.
struct connection *connection_open(int socket, struct outcome *outcome);
void connection_send(struct connection *connection, const struct request *request);
void connection_receive(struct connection *connection);

// Replaces the placeholder in a word, if it has one. The result is valid until the next call.
struct bytes expand(const char *word);
// Prints the first message that it is given, and ignores all later ones.
void print_first_error(const char *message, size_t length);

// These exit on failure.
void *allocate(size_t count, size_t size);
void write_all(int socket, const void *bytes, size_t count);
size_t read_some(int socket, void *buffer, size_t capacity);
