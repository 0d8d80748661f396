#include <errno.h>
#include <sys/resource.h>
#include <sys/syscall.h>
#include <unistd.h>

/// Replaces the C library's function, and ignores a refusal to raise a priority. libdispatch tries that for its worker threads, which
/// an unprivileged process may not do, and reports each refusal to the system log. The thread works equally well with the priority that
/// it has inherited. `LIBDISPATCH_LOG=NO` would hide the message too, but also libdispatch's reports of bugs.
int setpriority(__priority_which_t which, id_t who, int priority) {
    const long result = syscall(SYS_setpriority, which, who, priority);
    return result < 0 && errno != EACCES ? -1 : 0;
}
