// Preloaded into a node that runs under callgrind. The file TEST_SLOW_CLOCK holds two 64-bit times in nanoseconds, for the wall
// clock and the monotonic clock. From those times on, both clocks run 100 times slower. Zero leaves a clock unchanged.
#define _GNU_SOURCE
#include <dlfcn.h>
#include <fcntl.h>
#include <pthread.h>
#include <stdlib.h>
#include <sys/mman.h>
#include <sys/syscall.h>
#include <sys/timerfd.h>
#include <unistd.h>

enum { FACTOR = 100, SECOND = 1000000000 };
enum { WALL, MONOTONIC, CLOCK_COUNT };

// A deadline that is further away than this means "never", and would overflow if it were stretched.
static const long stretched_max = 100000L * SECOND;

static long unchanged[CLOCK_COUNT];
static volatile long *origins = unchanged;
static int (*real_timed_wait)(pthread_cond_t *, pthread_mutex_t *, const struct timespec *);

static long nanoseconds(struct timespec time) { return time.tv_sec * SECOND + time.tv_nsec; }

static struct timespec timespec_of(long time) { return (struct timespec){time / SECOND, time % SECOND}; }

__attribute__((constructor)) static void start(void) {
    real_timed_wait = dlsym(RTLD_NEXT, "pthread_cond_timedwait");
    const char *path = getenv("TEST_SLOW_CLOCK");
    if (path == NULL) return;
    void *mapping = mmap(NULL, sizeof unchanged, PROT_READ, MAP_SHARED, open(path, O_RDONLY), 0);
    if (mapping == MAP_FAILED) abort();
    origins = mapping;
}

int clock_gettime(clockid_t clock, struct timespec *time) {
    const int result = syscall(SYS_clock_gettime, clock, time);
    if (result != 0 || (clock != CLOCK_REALTIME && clock != CLOCK_MONOTONIC)) return result;
    const long origin = origins[clock == CLOCK_REALTIME ? WALL : MONOTONIC];
    const long now = nanoseconds(*time);
    if (origin != 0 && now > origin) *time = timespec_of(origin + (now - origin) / FACTOR);
    return result;
}

// The real time at which a slow clock shows `deadline`. Its size tells which clock is meant.
static struct timespec real_deadline(struct timespec deadline) {
    const long time = nanoseconds(deadline);
    const long origin = origins[time < origins[WALL] / 2 ? MONOTONIC : WALL];
    if (origin == 0 || time <= origin || time - origin >= stretched_max) return deadline;
    return timespec_of(origin + (time - origin) * FACTOR);
}

int timerfd_settime(int file, int flags, const struct itimerspec *new, struct itimerspec *old) {
    struct itimerspec stretched = *new;
    if (flags & TFD_TIMER_ABSTIME) {
        stretched.it_value = real_deadline(new->it_value);
    } else if (origins[MONOTONIC] != 0) {
        stretched.it_value = timespec_of(nanoseconds(new->it_value) * FACTOR);
    }
    return syscall(SYS_timerfd_settime, file, flags, &stretched, old);
}

int pthread_cond_timedwait(pthread_cond_t *condition, pthread_mutex_t *mutex, const struct timespec *deadline) {
    const struct timespec stretched = real_deadline(*deadline);
    return real_timed_wait(condition, mutex, &stretched);
}
