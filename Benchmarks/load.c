// A closed-loop load of any Redis commands over several ports, which redis-benchmark cannot send.
//
//   load PORT,… CLIENTS SECONDS KEYS 'COMMAND|COMMAND…'
//
// Each client sends all commands at once and waits for their replies. At the end of a word, :KEY is a random number below KEYS and :NEXT
// one that counts up (the run ends at KEYS); VALUE100 is 100 random bytes; ~ is a space.
// Prints rounds a second, the 99th percentile and the longest in milliseconds, the number of errors, and how many of those
// were OVERLOADED. A round with an error does not count toward the rate and the percentile.
#define _GNU_SOURCE
#include <arpa/inet.h>
#include <err.h>
#include <netinet/tcp.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/epoll.h>
#include <time.h>
#include <unistd.h>

enum { ROOM = 1 << 20, STEPS = 100000 };
struct client { int socket, failed; long awaited, held; double sent; char input[ROOM]; };
static char *words[4096], noise[2 * ROOM];
static long lengths[1024], commands, keys, next, errors, overloaded, histogram[STEPS];

static double now(void) {
    struct timespec time;
    clock_gettime(CLOCK_MONOTONIC, &time);
    return time.tv_sec + time.tv_nsec / 1e9;
}

static void ask(struct client *client) {
    static char output[8 * ROOM], text[256];
    char *end = output, **word = words;
    for (long command = 0; command < commands; command++) {
        end += sprintf(end, "*%ld\r\n", lengths[command]);
        for (long left = lengths[command]; left > 0; left--, word++) {
            char *bytes = *word, *mark = strchr(bytes, ':');
            long count = strlen(bytes);
            if (!strncmp(bytes, "VALUE", 5)) {
                count = atol(bytes + 5), bytes = noise + random() % ROOM;
            } else if (mark && (!strcmp(mark, ":KEY") || !strcmp(mark, ":NEXT"))) {
                count = snprintf(text, sizeof text, "%.*s:%012ld", (int)(mark - bytes), bytes, mark[1] == 'K' ? random() % keys : next++);
                bytes = text;
            }
            end = stpcpy(mempcpy(end + sprintf(end, "$%ld\r\n", count), bytes, count), "\r\n");
        }
    }
    client->failed = 0;
    client->awaited = commands, client->sent = now();
    if (write(client->socket, output, end - output) != end - output) err(1, "write");
}

static void listen_to(struct client *client) {
    long got = read(client->socket, client->input + client->held, ROOM - client->held);
    if (got <= 0) errx(1, "the server has closed a connection");
    char *at = client->input, *end = at + client->held + got, *line;
    while ((line = memchr(at, '\n', end - at))) {
        long number = atol(at + 1), body = *at == '$' && number >= 0 ? number + 2 : 0;
        if (end - line <= body) break;
        if (*at == '-') {
            client->failed = 1;
            errors++;
            if (!strncmp(at, "-OVERLOADED", 11)) overloaded++;
            else if (errors == overloaded + 1) warnx("%.*s", (int)(line - at), at);
        }
        client->awaited += (*at == '*' && number > 0 ? number : 0) - 1;
        at = line + 1 + body;
    }
    memmove(client->input, at, client->held = end - at);
}

int main(int count, char **arguments) {
    if (count != 6) errx(64, "usage: load PORT,... CLIENTS SECONDS KEYS COMMANDS");
    long ports[16], port_count = 0, word_count = 0, running = atol(arguments[2]), rounds = 0;
    for (char *port; (port = strsep(&arguments[1], ","));) ports[port_count++] = atol(port);
    for (char *command; (command = strsep(&arguments[5], "|")); commands++) {
        for (char *word; (word = strsep(&command, " ")); lengths[commands]++) {
            for (char *space; (space = strchr(word, '~'));) *space = ' ';
            words[word_count++] = word;
        }
    }
    keys = atol(arguments[4]);
    srandom(getpid());
    for (size_t place = 0; place < sizeof noise; place++) noise[place] = random();
    struct client *clients = calloc(running, sizeof *clients);
    int poll = epoll_create1(0);
    for (long number = 0; number < running; number++) {
        struct sockaddr_in address = {.sin_family = AF_INET, .sin_port = htons(ports[number % port_count]), .sin_addr = {htonl(INADDR_LOOPBACK)}};
        int own = clients[number].socket = socket(AF_INET, SOCK_STREAM, 0);
        if (connect(own, (struct sockaddr *)&address, sizeof address)) err(1, "connect");
        setsockopt(own, IPPROTO_TCP, TCP_NODELAY, &(int){1}, sizeof(int));
        epoll_ctl(poll, EPOLL_CTL_ADD, own, &(struct epoll_event){EPOLLIN, {clients + number}});
    }
    double began = now(), until = began + atof(arguments[3]), last = began, longest = 0;
    for (long number = 0; number < running; number++) ask(clients + number);
    while (running > 0) {
        struct epoll_event events[256];
        int ready = epoll_wait(poll, events, 256, 30000);
        if (ready == 0) errx(1, "no reply for 30 s");
        for (int event = 0; event < ready; event++) {
            struct client *client = events[event].data.ptr;
            listen_to(client);
            if (client->awaited > 0) continue;
            double moment = now(), took = moment - client->sent;
            if (took > longest) longest = took;
            if (moment < until) last = moment;
            if (moment < until && !client->failed) rounds++, histogram[took < 1 ? (long)(took * STEPS) : STEPS - 1]++;
            if (moment < until && next < keys) ask(client); else running--;
        }
    }
    long step = 0;
    for (long seen = 0; (seen += histogram[step]) < rounds * 0.99;) step++;
    printf("%.1f %.2f %.1f %ld %ld\n", rounds / (last - began), step * 1e3 / STEPS, longest * 1e3, errors, overloaded);
}
