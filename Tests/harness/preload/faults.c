// Preloaded into every node of a cluster: makes the disk or the peer connections of any node slow while the node runs.
//
// All nodes map the file TEST_FAULTS, which faults.py changes. A node is identified by the port of its --listen flag.
// A node sends to a peer only over the connection that it has opened itself, so a link is delayed in both directions if each
// of the two nodes delays its own writes. Client connections are never delayed.
#define _GNU_SOURCE
#include <arpa/inet.h>
#include <err.h>
#include <errno.h>
#include <fcntl.h>
#include <poll.h>
#include <pthread.h>
#include <stdatomic.h>
#include <stdbool.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/syscall.h>
#include <sys/uio.h>
#include <time.h>
#include <unistd.h>

enum { PORT_COUNT = 65536, SYNC_HANGS = -1, QUEUED_BYTES_MAX = 256 << 20 };

// The layout must match faults.py.
struct control {
    // The port of the node whose links are slow, or zero.
    atomic_int slow_link_port;
    atomic_int link_milliseconds;
    atomic_int sync_milliseconds[PORT_COUNT];
    atomic_bool is_node[PORT_COUNT];
};

// One delayed write. It has its own descriptor, because the node may close the connection in the meantime.
struct chunk {
    struct chunk *next;
    struct timespec due;
    int descriptor;
    int port;
    size_t count;
    char bytes[];
};

static struct control *control;
static int own_port;

static pthread_mutex_t queue_mutex = PTHREAD_MUTEX_INITIALIZER;
static pthread_cond_t queue_has_chunk = PTHREAD_COND_INITIALIZER;
static pthread_once_t sender_started = PTHREAD_ONCE_INIT;
static struct chunk *first_chunk;
static struct chunk **end_of_queue = &first_chunk;
static atomic_size_t queued_bytes;
static atomic_int queued_chunks[PORT_COUNT];

// glibc passes the program's arguments to constructors.
__attribute__((constructor)) static void attach(int count, char **arguments) {
    for (int index = 1; index < count; index++) {
        if (strncmp(arguments[index], "--listen=", 9) == 0) own_port = atoi(strrchr(arguments[index], ':') + 1);
    }
    if (own_port == 0) return;
    const int file = open(getenv("TEST_FAULTS"), O_RDWR);
    control = mmap(NULL, sizeof *control, PROT_READ | PROT_WRITE, MAP_SHARED, file, 0);
    if (control == MAP_FAILED) err(1, "cannot map TEST_FAULTS");
    close(file);
    control->is_node[own_port] = true;
}

int fdatasync(int descriptor) {
    if (control != NULL) {
        while (control->sync_milliseconds[own_port] == SYNC_HANGS) usleep(10000);
        const int milliseconds = control->sync_milliseconds[own_port];
        if (milliseconds > 0) usleep(milliseconds * 1000);
    }
    return syscall(SYS_fdatasync, descriptor);
}

// If the connection is broken, the rest of the chunk is lost, as it would be in the network.
static void deliver(const struct chunk *chunk) {
    size_t sent = 0;
    while (sent < chunk->count) {
        const ssize_t count = sendto(chunk->descriptor, chunk->bytes + sent, chunk->count - sent, MSG_NOSIGNAL, NULL, 0);
        if (count >= 0) {
            sent += count;
        } else if (errno == EAGAIN || errno == EINTR) {
            poll(&(struct pollfd){.fd = chunk->descriptor, .events = POLLOUT}, 1, -1);
        } else {
            return;
        }
    }
}

static void *send_chunks(void *unused) {
    while (true) {
        pthread_mutex_lock(&queue_mutex);
        while (first_chunk == NULL) pthread_cond_wait(&queue_has_chunk, &queue_mutex);
        struct chunk *chunk = first_chunk;
        first_chunk = chunk->next;
        if (first_chunk == NULL) end_of_queue = &first_chunk;
        pthread_mutex_unlock(&queue_mutex);

        while (clock_nanosleep(CLOCK_MONOTONIC, TIMER_ABSTIME, &chunk->due, NULL) == EINTR) continue;
        deliver(chunk);
        close(chunk->descriptor);
        queued_chunks[chunk->port]--;
        queued_bytes -= chunk->count;
        free(chunk);
    }
    return unused;
}

static void start_sender(void) {
    pthread_t thread;
    if (pthread_create(&thread, NULL, send_chunks, NULL) != 0) errx(1, "cannot start the thread for delayed writes");
}

static bool is_slow_link(int port) {
    const int slow_port = control->slow_link_port;
    return slow_port == own_port || slow_port == port;
}

// Returns the peer's port if a write to this descriptor must be queued, and otherwise zero.
static int delayed_port(int descriptor) {
    if (control == NULL || (control->slow_link_port == 0 && queued_bytes == 0)) return 0;
    struct sockaddr_in address = {0};
    socklen_t length = sizeof address;
    if (getpeername(descriptor, (struct sockaddr *)&address, &length) != 0 || address.sin_family != AF_INET) return 0;
    const int port = ntohs(address.sin_port);
    // After the fault has ended, new writes must not overtake the queued ones.
    return control->is_node[port] && (is_slow_link(port) || queued_chunks[port] > 0) ? port : 0;
}

static ssize_t enqueue(int descriptor, int port, const struct iovec *parts, int part_count) {
    size_t count = 0;
    for (int index = 0; index < part_count; index++) count += parts[index].iov_len;
    if (queued_bytes + count > QUEUED_BYTES_MAX) errx(1, "the delayed writes exceed QUEUED_BYTES_MAX");
    struct chunk *chunk = malloc(sizeof *chunk + count);
    if (chunk == NULL) err(1, "cannot queue a delayed write");
    *chunk = (struct chunk){.descriptor = fcntl(descriptor, F_DUPFD_CLOEXEC, 0), .port = port, .count = count};
    if (chunk->descriptor < 0) err(1, "cannot duplicate the descriptor of a delayed write");
    char *end = chunk->bytes;
    for (int index = 0; index < part_count; index++) end = mempcpy(end, parts[index].iov_base, parts[index].iov_len);

    clock_gettime(CLOCK_MONOTONIC, &chunk->due);
    const long nanoseconds = chunk->due.tv_nsec + (is_slow_link(port) ? control->link_milliseconds * 1000000L : 0);
    chunk->due.tv_sec += nanoseconds / 1000000000;
    chunk->due.tv_nsec = nanoseconds % 1000000000;

    pthread_once(&sender_started, start_sender);
    queued_chunks[port]++;
    queued_bytes += count;
    pthread_mutex_lock(&queue_mutex);
    *end_of_queue = chunk;
    end_of_queue = &chunk->next;
    pthread_cond_signal(&queue_has_chunk);
    pthread_mutex_unlock(&queue_mutex);
    return count;
}

ssize_t writev(int descriptor, const struct iovec *parts, int part_count) {
    const int port = delayed_port(descriptor);
    if (port != 0) return enqueue(descriptor, port, parts, part_count);
    return syscall(SYS_writev, descriptor, parts, part_count);
}

ssize_t write(int descriptor, const void *bytes, size_t count) {
    const int port = delayed_port(descriptor);
    if (port != 0) return enqueue(descriptor, port, &(struct iovec){(void *)bytes, count}, 1);
    return syscall(SYS_write, descriptor, bytes, count);
}

ssize_t send(int descriptor, const void *bytes, size_t count, int flags) {
    const int port = delayed_port(descriptor);
    if (port != 0) return enqueue(descriptor, port, &(struct iovec){(void *)bytes, count}, 1);
    return sendto(descriptor, bytes, count, flags, NULL, 0);
}
