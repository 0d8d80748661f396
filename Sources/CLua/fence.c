// What a script process may still ask of the system. None of it needs a privilege.
#define _GNU_SOURCE
#include <errno.h>
#include <fcntl.h>
#include <linux/audit.h>
#include <linux/filter.h>
#include <linux/seccomp.h>
#include <stddef.h>
#include <sys/mman.h>
#include <sys/prctl.h>
#include <sys/resource.h>
#include <sys/syscall.h>
#include <unistd.h>

#include "fence.h"

#if defined(__x86_64__)
#define ARCHITECTURE AUDIT_ARCH_X86_64
#elif defined(__aarch64__)
#define ARCHITECTURE AUDIT_ARCH_AARCH64
#endif

// All that the process may write to: the script's 64 MiB, messages in both directions, kept scripts, and what cjson and the allocator need.
enum { DATA_BYTES_MAX = 512 << 20, STACK_BYTES_MAX = 8 << 20 };

#define LOAD(field) BPF_STMT(BPF_LD | BPF_W | BPF_ABS, offsetof(struct seccomp_data, field))
#define RETURN(action) BPF_STMT(BPF_RET | BPF_K, action)
#define ALLOW(call) BPF_JUMP(BPF_JMP | BPF_JEQ | BPF_K, SYS_##call, 0, 1), RETURN(SECCOMP_RET_ALLOW)

static bool filter_calls(void) {
#ifdef ARCHITECTURE
    struct sock_filter steps[] = {
        LOAD(arch), BPF_JUMP(BPF_JMP | BPF_JEQ | BPF_K, ARCHITECTURE, 1, 0), RETURN(SECCOMP_RET_KILL_PROCESS),
        LOAD(nr),
        // The two pipes are all that is open.
        ALLOW(read), ALLOW(write),
        ALLOW(brk), ALLOW(munmap), ALLOW(mremap), ALLOW(madvise), ALLOW(clock_gettime), ALLOW(restart_syscall), ALLOW(exit_group),
        // `swapcontext` saves and restores the signal mask.
        ALLOW(rt_sigprocmask),
        // Memory, but none for code.
        BPF_JUMP(BPF_JMP | BPF_JEQ | BPF_K, SYS_mmap, 0, 3), LOAD(args[2]), BPF_JUMP(BPF_JMP | BPF_JSET | BPF_K, PROT_EXEC, 1, 0),
        RETURN(SECCOMP_RET_ALLOW),
        RETURN(SECCOMP_RET_ERRNO | EPERM)};
    struct sock_fprog filter = {sizeof steps / sizeof *steps, steps};
    return prctl(PR_SET_SECCOMP, SECCOMP_MODE_FILTER, &filter) == 0;
#else
    return false;
#endif
}

bool gyre_script_has_seccomp(void) {
#ifdef ARCHITECTURE
    // seccomp(2): a system that has filters complains of the address.
    return prctl(PR_SET_SECCOMP, SECCOMP_MODE_FILTER, NULL) < 0 && errno == EFAULT;
#else
    return false;
#endif
}

static void limit(int resource, rlim_t most) {
    struct rlimit now;
    if (getrlimit(resource, &now) == 0 && now.rlim_cur < most) most = now.rlim_cur;
    setrlimit(resource, &(struct rlimit){most, most});
}

bool gyre_fence(void) {
    // Where memory runs out, the kernel is to end this process and not its node.
    int score = open("/proc/self/oom_score_adj", O_WRONLY);
    if (score >= 0) {
        (void)!write(score, "1000", 4);
        close(score);
    }
    limit(RLIMIT_DATA, DATA_BYTES_MAX);
    limit(RLIMIT_STACK, STACK_BYTES_MAX);
    static const int forbidden[] = {RLIMIT_NOFILE, RLIMIT_NPROC, RLIMIT_FSIZE, RLIMIT_CORE};
    for (size_t index = 0; index < sizeof forbidden / sizeof *forbidden; index++) limit(forbidden[index], 0);
    // core(5): a handler that is a program gets a dump whatever the limit is.
    prctl(PR_SET_DUMPABLE, 0, 0, 0, 0);
    return prctl(PR_SET_NO_NEW_PRIVS, 1, 0, 0, 0) == 0 && filter_calls();
}
