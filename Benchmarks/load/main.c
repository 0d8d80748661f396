// A closed-loop load generator for servers on several loopback ports.
//
//   load PORT,… CLIENTS SECONDS KEYS TIMEOUT 'COMMAND|COMMAND…'
//
// Each client has its own connection. It sends all commands as one request, and waits for their replies.
// The run ends early if no client receives anything for TIMEOUT seconds.
// The words of a command can contain these placeholders:
//
//   NAME:KEY    a random number below KEYS
//   NAME:NEXT   a number that counts up; the run ends when it reaches KEYS
//   VALUE100    100 random bytes
//   ~           a space
//
// Prints the fields of `Result` in support/rig.py as JSON. A request with an error does not count toward the rate and
// the percentile.
#define _GNU_SOURCE
#include <arpa/inet.h>
#include <err.h>
#include <netinet/tcp.h>
#include <stdbool.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/epoll.h>
#include <sysexits.h>
#include <time.h>
#include <unistd.h>

#include "load.h"

enum {
    MAX_EVENTS = 256,
    BUCKETS_PER_SECOND = 100000,
    BUCKET_COUNT = 30 * BUCKETS_PER_SECOND,
};

struct client {
    struct connection *connection;
    struct outcome outcome;
    double sent_at;
};

static struct {
    long successes;
    long errors;
    long overloaded;
    long misses;
    double longest_seconds;
    long latency_histogram[BUCKET_COUNT];
} totals;

static char random_bytes[2 * MAX_VALUE_BYTES];
static long key_count;
static long next_key;
static int timeout_seconds;

void *allocate(size_t count, size_t size) {
    void *memory = calloc(count, size);
    if (!memory) err(1, "calloc");
    return memory;
}

void write_all(int socket, const void *bytes, size_t count) {
    if (write(socket, bytes, count) != (ssize_t)count) err(1, "write");
}

size_t read_some(int socket, void *buffer, size_t capacity) {
    ssize_t count = read(socket, buffer, capacity);
    if (count < 0) err(1, "read");
    if (count == 0) errx(1, "the server has closed a connection");
    return count;
}

void print_first_error(const char *message, size_t length) {
    static bool has_printed;
    if (!has_printed) warnx("%.*s", (int)length, message);
    has_printed = true;
}

struct bytes expand(const char *word) {
    if (strncmp(word, "VALUE", strlen("VALUE")) == 0) {
        size_t count = atol(word + strlen("VALUE"));
        if (count > MAX_VALUE_BYTES) errx(EX_USAGE, "a value can have at most %d bytes", MAX_VALUE_BYTES);
        return (struct bytes){random_bytes + random() % MAX_VALUE_BYTES, count};
    }

    const char *suffix = strchrnul(word, ':');
    long number;
    if (strcmp(suffix, ":KEY") == 0) {
        number = random() % key_count;
    } else if (strcmp(suffix, ":NEXT") == 0) {
        number = next_key++;
    } else {
        return (struct bytes){word, strlen(word)};
    }
    static char key[256];
    size_t count = snprintf(key, sizeof key, "%.*s:%012ld", (int)(suffix - word), word, number);
    if (count >= sizeof key) errx(EX_USAGE, "a key can have at most %zu bytes", sizeof key - 1);
    return (struct bytes){key, count};
}

static double read_clock(clockid_t clock) {
    struct timespec time;
    clock_gettime(clock, &time);
    return time.tv_sec + time.tv_nsec / 1e9;
}

// Splits `text` in place, and stores the number of parts in `count`.
static char **split(char *text, const char *separator, size_t *count) {
    char **parts = allocate(strlen(text) + 1, sizeof *parts);
    for (*count = 0; text; *count += 1) {
        parts[*count] = strsep(&text, separator);
    }
    return parts;
}

static struct command parse_command(char *text) {
    struct command command;
    command.words = split(text, " ", &command.word_count);
    for (size_t index = 0; index < command.word_count; index++) {
        for (char *character = command.words[index]; *character; character++) {
            if (*character == '~') *character = ' ';
        }
    }
    return command;
}

static struct request parse_request(char *text) {
    struct request request;
    char **commands = split(text, "|", &request.command_count);
    request.commands = allocate(request.command_count, sizeof *request.commands);
    for (size_t index = 0; index < request.command_count; index++) {
        request.commands[index] = parse_command(commands[index]);
    }
    free(commands);
    return request;
}

static void connect_client(struct client *client, int port, int epoll) {
    struct sockaddr_in address = {
        .sin_family = AF_INET,
        .sin_port = htons(port),
        .sin_addr.s_addr = htonl(INADDR_LOOPBACK),
    };
    int descriptor = socket(AF_INET, SOCK_STREAM, 0);
    if (descriptor < 0) err(1, "socket");
    if (connect(descriptor, (struct sockaddr *)&address, sizeof address) < 0) err(1, "connect to port %d", port);
    int enabled = 1;
    if (setsockopt(descriptor, IPPROTO_TCP, TCP_NODELAY, &enabled, sizeof enabled) < 0) err(1, "setsockopt");
    struct epoll_event event = {.events = EPOLLIN, .data.ptr = client};
    if (epoll_ctl(epoll, EPOLL_CTL_ADD, descriptor, &event) < 0) err(1, "epoll_ctl");
    client->connection = connection_open(descriptor, &client->outcome);
}

static void send_request(struct client *client, const struct request *request) {
    client->outcome = (struct outcome){.pending_replies = request->command_count};
    client->sent_at = read_clock(CLOCK_MONOTONIC);
    connection_send(client->connection, request);
}

static void record(const struct outcome *outcome, double seconds, bool is_before_deadline) {
    totals.errors += outcome->errors;
    totals.overloaded += outcome->overloaded;
    totals.misses += outcome->misses;
    if (seconds > totals.longest_seconds) totals.longest_seconds = seconds;
    if (outcome->errors > 0 || !is_before_deadline) return;

    long bucket = seconds * BUCKETS_PER_SECOND;
    totals.latency_histogram[bucket < BUCKET_COUNT ? bucket : BUCKET_COUNT - 1]++;
    totals.successes++;
}

static double percentile_seconds(double share) {
    long bucket = 0;
    long seen = totals.latency_histogram[0];
    while (seen < totals.successes * share) {
        bucket++;
        seen += totals.latency_histogram[bucket];
    }
    return (double)bucket / BUCKETS_PER_SECOND;
}

// Returns the number of requests that were not answered.
static long run(int epoll, struct client *clients, long client_count, const struct request *request, double deadline) {
    for (long index = 0; index < client_count; index++) {
        send_request(&clients[index], request);
    }
    long running = client_count;
    while (running > 0) {
        struct epoll_event events[MAX_EVENTS];
        int ready = epoll_wait(epoll, events, MAX_EVENTS, timeout_seconds * 1000);
        if (ready == 0) break;
        for (int index = 0; index < ready; index++) {
            struct client *client = events[index].data.ptr;
            // A client that has finished can still receive control frames of HTTP/2.
            bool has_finished = client->outcome.pending_replies == 0;
            connection_receive(client->connection);
            if (has_finished || client->outcome.pending_replies > 0) continue;

            double now = read_clock(CLOCK_MONOTONIC);
            record(&client->outcome, now - client->sent_at, now < deadline);
            if (now < deadline && next_key < key_count) {
                send_request(client, request);
            } else {
                running--;
            }
        }
    }
    return running;
}

int main(int argc, char **argv) {
    if (argc != 7) errx(EX_USAGE, "usage: load PORT,... CLIENTS SECONDS KEYS TIMEOUT COMMANDS");
    size_t port_count;
    char **ports = split(argv[1], ",", &port_count);
    long client_count = atol(argv[2]);
    double seconds = atof(argv[3]);
    key_count = atol(argv[4]);
    timeout_seconds = atoi(argv[5]);
    struct request request = parse_request(argv[6]);
    if (client_count <= 0 || seconds <= 0 || key_count <= 0 || timeout_seconds <= 0) {
        errx(EX_USAGE, "CLIENTS, SECONDS, KEYS and TIMEOUT must be positive");
    }

    srandom(getpid());
    for (size_t index = 0; index < sizeof random_bytes; index++) {
        random_bytes[index] = random();
    }
    int epoll = epoll_create1(0);
    if (epoll < 0) err(1, "epoll_create1");
    struct client *clients = allocate(client_count, sizeof *clients);
    for (long index = 0; index < client_count; index++) {
        connect_client(&clients[index], atoi(ports[index % port_count]), epoll);
    }

    double began = read_clock(CLOCK_MONOTONIC);
    double cpu_before = read_clock(CLOCK_PROCESS_CPUTIME_ID);
    long unanswered = run(epoll, clients, client_count, &request, began + seconds);
    double cpu_seconds = read_clock(CLOCK_PROCESS_CPUTIME_ID) - cpu_before;
    double elapsed = read_clock(CLOCK_MONOTONIC) - began;
    double active_seconds = unanswered > 0 ? elapsed - timeout_seconds : elapsed;

    printf("{\"rate\": %.1f, ", totals.successes / (elapsed < seconds ? elapsed : seconds));
    printf("\"p99\": %.2f, \"longest\": %.1f, ", percentile_seconds(0.99) * 1e3, totals.longest_seconds * 1e3);
    printf("\"errors\": %ld, \"overloaded\": %ld, \"misses\": %ld, ", totals.errors, totals.overloaded, totals.misses);
    printf("\"unanswered\": %ld, \"generator_share\": %.3f}\n", unanswered, cpu_seconds / active_seconds);
}
