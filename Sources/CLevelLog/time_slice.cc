#include <sched.h>
#include <sys/syscall.h>
#include <unistd.h>

#include "include/clevellog.h"

namespace {

/// `struct sched_attr` of sched_setattr(2), as it was first published. The kernel's header collides with those of older C libraries.
struct Scheduling {
    uint32_t size;
    uint32_t policy;
    uint64_t flags;
    int32_t nice;
    uint32_t priority;
    uint64_t runtime;
    uint64_t deadline;
    uint64_t period;
};

constexpr uint64_t kResetOnFork = 1;

}  // namespace

void gyre_ask_for_slice(uint64_t nanoseconds) {
    Scheduling scheduling{};
    // What an operator has chosen stays: the nice value, and any other policy.
    if (syscall(SYS_sched_getattr, 0, &scheduling, sizeof scheduling, 0) != 0 || scheduling.policy != SCHED_OTHER) return;
    scheduling.flags = kResetOnFork;
    scheduling.runtime = nanoseconds;
    syscall(SYS_sched_setattr, 0, &scheduling, 0);
}
