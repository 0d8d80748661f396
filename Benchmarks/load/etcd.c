// etcd's gRPC API, over libnghttp2. `SET key value` becomes KV.Put, and `GET key` becomes KV.Range, which is
// linearizable by default. A request consists of one command.
#define _GNU_SOURCE
#include <arpa/inet.h>
#include <err.h>
#include <nghttp2/nghttp2.h>
#include <stdbool.h>
#include <string.h>

#include "load.h"

enum {
    MAX_MESSAGE_BYTES = 8192,
    // gRPC puts a compression flag and a 32-bit length before each message.
    PREFIX_BYTES = 5,
    // The wire type of Protocol Buffers for bytes and nested messages.
    LENGTH_DELIMITED = 2,
    // The tag and length of a field that fits in a message.
    MAX_FIELD_HEADER_BYTES = 3,
    // Field numbers in etcd's rpc.proto.
    REQUEST_KEY_FIELD = 1,
    REQUEST_VALUE_FIELD = 2,
    RESPONSE_KVS_FIELD = 2,
};

struct message {
    size_t count;
    uint8_t bytes[MAX_MESSAGE_BYTES];
};

struct connection {
    int socket;
    struct outcome *outcome;
    nghttp2_session *session;
    struct message request;
    size_t sent_bytes;
    struct message response;
    bool is_read;
    bool has_status_ok;
};

static void check(ssize_t result) {
    if (result < 0) errx(1, "HTTP/2: %s", nghttp2_strerror(result));
}

static void require_space(const struct message *message, size_t count) {
    if (message->count + count > MAX_MESSAGE_BYTES) errx(1, "a message can have at most %d bytes", MAX_MESSAGE_BYTES);
}

static void append(struct message *message, const void *bytes, size_t count) {
    require_space(message, count);
    memcpy(message->bytes + message->count, bytes, count);
    message->count += count;
}

static uint8_t tag(int field) {
    return field << 3 | LENGTH_DELIMITED;
}

static void append_field(struct message *message, int field, struct bytes value) {
    require_space(message, MAX_FIELD_HEADER_BYTES + value.count);
    message->bytes[message->count++] = tag(field);
    size_t length = value.count;
    while (length >= 0x80) {
        message->bytes[message->count++] = (length & 0x7f) | 0x80;
        length >>= 7;
    }
    message->bytes[message->count++] = length;
    append(message, value.start, value.count);
}

// A RangeResponse starts with a header field, whose tag and length take one byte each. The keys that were found follow.
static bool contains_key(const struct message *response) {
    size_t header_length = response->bytes[PREFIX_BYTES + 1];
    size_t next_field = PREFIX_BYTES + 2 + header_length;
    return next_field < response->count && response->bytes[next_field] == tag(RESPONSE_KVS_FIELD);
}

static ssize_t provide_request(nghttp2_session *, int32_t, uint8_t *buffer, size_t capacity, uint32_t *flags,
                               nghttp2_data_source *, void *context) {
    struct connection *connection = context;
    size_t remaining = connection->request.count - connection->sent_bytes;
    size_t count = remaining < capacity ? remaining : capacity;
    memcpy(buffer, connection->request.bytes + connection->sent_bytes, count);
    connection->sent_bytes += count;
    if (count == remaining) *flags |= NGHTTP2_DATA_FLAG_EOF;
    return count;
}

// libnghttp2 ends the name and the value with a null byte.
static int on_header(nghttp2_session *, const nghttp2_frame *, const uint8_t *name, size_t, const uint8_t *value,
                     size_t value_length, uint8_t, void *context) {
    struct connection *connection = context;
    if (strcmp((const char *)name, "grpc-status") == 0) {
        connection->has_status_ok = strcmp((const char *)value, "0") == 0;
    } else if (strcmp((const char *)name, "grpc-message") == 0 && value_length > 0) {
        print_first_error((const char *)value, value_length);
    }
    return 0;
}

static int on_data(nghttp2_session *, uint8_t, int32_t, const uint8_t *bytes, size_t count, void *context) {
    struct connection *connection = context;
    append(&connection->response, bytes, count);
    return 0;
}

static int on_stream_close(nghttp2_session *, int32_t, uint32_t, void *context) {
    struct connection *connection = context;
    if (!connection->has_status_ok) {
        connection->outcome->errors++;
    } else if (connection->is_read && !contains_key(&connection->response)) {
        connection->outcome->misses++;
    }
    connection->outcome->pending_replies--;
    return 0;
}

// Sends all queued frames with one system call, so that the server also needs only one to read them.
static void flush(struct connection *connection) {
    static struct message output;
    output.count = 0;
    const uint8_t *frame;
    ssize_t count;
    while ((count = nghttp2_session_mem_send(connection->session, &frame)) > 0) {
        append(&output, frame, count);
    }
    check(count);
    if (output.count > 0) write_all(connection->socket, output.bytes, output.count);
}

static nghttp2_nv header(const char *name, const char *value) {
    return (nghttp2_nv){(uint8_t *)name, (uint8_t *)value, strlen(name), strlen(value), NGHTTP2_NV_FLAG_NONE};
}

struct connection *connection_open(int socket, struct outcome *outcome) {
    struct connection *connection = allocate(1, sizeof *connection);
    connection->socket = socket;
    connection->outcome = outcome;

    nghttp2_session_callbacks *callbacks;
    check(nghttp2_session_callbacks_new(&callbacks));
    nghttp2_session_callbacks_set_on_header_callback(callbacks, on_header);
    nghttp2_session_callbacks_set_on_data_chunk_recv_callback(callbacks, on_data);
    nghttp2_session_callbacks_set_on_stream_close_callback(callbacks, on_stream_close);
    check(nghttp2_session_client_new(&connection->session, callbacks, connection));
    nghttp2_session_callbacks_del(callbacks);

    check(nghttp2_submit_settings(connection->session, NGHTTP2_FLAG_NONE, NULL, 0));
    flush(connection);
    return connection;
}

void connection_send(struct connection *connection, const struct request *request) {
    const struct command *command = &request->commands[0];
    bool is_read = command->word_count == 2 && strcmp(command->words[0], "GET") == 0;
    bool is_write = command->word_count == 3 && strcmp(command->words[0], "SET") == 0;
    if (request->command_count != 1 || !(is_read || is_write)) errx(1, "a request to etcd must be one GET or one SET");

    struct message *message = &connection->request;
    message->count = PREFIX_BYTES;
    append_field(message, REQUEST_KEY_FIELD, expand(command->words[1]));
    if (is_write) append_field(message, REQUEST_VALUE_FIELD, expand(command->words[2]));
    uint32_t length = htonl(message->count - PREFIX_BYTES);
    memcpy(message->bytes + 1, &length, sizeof length);

    connection->sent_bytes = 0;
    connection->response.count = 0;
    connection->is_read = is_read;
    connection->has_status_ok = false;
    nghttp2_nv headers[] = {
        header(":method", "POST"),
        header(":scheme", "http"),
        header(":authority", "127.0.0.1"),
        header(":path", is_read ? "/etcdserverpb.KV/Range" : "/etcdserverpb.KV/Put"),
        header("content-type", "application/grpc"),
        header("te", "trailers"),
    };
    nghttp2_data_provider body = {.read_callback = provide_request};
    check(nghttp2_submit_request(connection->session, NULL, headers, sizeof headers / sizeof *headers, &body, NULL));
    flush(connection);
}

void connection_receive(struct connection *connection) {
    uint8_t input[MAX_MESSAGE_BYTES];
    size_t count = read_some(connection->socket, input, sizeof input);
    check(nghttp2_session_mem_recv(connection->session, input, count));
    // The server sends a PING for most requests, to estimate the bandwidth. Its acknowledgment waits for the next
    // request, which saves both sides a system call. Only a request that flow control has held back cannot wait.
    if (connection->sent_bytes < connection->request.count) flush(connection);
}
