// An LD_PRELOAD library that takes from `seat run` what macOS lacks: /proc, subreapers and the parent's death signal.
// Other programs keep /proc, because Linux's ps needs it.

#define _GNU_SOURCE
#include <dirent.h>
#include <dlfcn.h>
#include <errno.h>
#include <fcntl.h>
#include <linux/filter.h>
#include <linux/seccomp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdlib.h>
#include <string.h>
#include <sys/prctl.h>
#include <sys/stat.h>
#include <sys/syscall.h>

#define ORIGINAL(name) ((__typeof__(&name))dlsym(RTLD_NEXT, #name))

static int is_seat_run(void) {
    return !strcmp(program_invocation_short_name, "qm") || !strcmp(program_invocation_short_name, "seat-supervisor");
}

static const char *hide_proc(const char *path) {
    return is_seat_run() && !strncmp(path, "/proc", strlen("/proc")) ? "/nonexistent" : path;
}

int open64(const char *path, int flags, ...) {
    va_list arguments;
    va_start(arguments, flags);
    int mode = va_arg(arguments, int);
    va_end(arguments);
    return ORIGINAL(open64)(hide_proc(path), flags, mode);
}

DIR *opendir(const char *path) {
    return ORIGINAL(opendir)(hide_proc(path));
}

int statx(int directory, const char *path, int flags, unsigned int mask, struct statx *result) {
    // Rust passes a null path to find out whether this call exists.
    return ORIGINAL(statx)(directory, result ? hide_proc(path) : path, flags, mask, result);
}

// rustix makes its system calls without libc, so only the kernel can refuse them.
__attribute__((constructor)) static void refuse_prctl(void) {
    struct sock_filter rules[] = {
        BPF_STMT(BPF_LD | BPF_W | BPF_ABS, offsetof(struct seccomp_data, nr)),
        BPF_JUMP(BPF_JMP | BPF_JEQ | BPF_K, SYS_prctl, 0, 4),
        BPF_STMT(BPF_LD | BPF_W | BPF_ABS, offsetof(struct seccomp_data, args[0])),
        BPF_JUMP(BPF_JMP | BPF_JEQ | BPF_K, PR_SET_CHILD_SUBREAPER, 1, 0),
        BPF_JUMP(BPF_JMP | BPF_JEQ | BPF_K, PR_SET_PDEATHSIG, 0, 1),
        BPF_STMT(BPF_RET | BPF_K, SECCOMP_RET_ERRNO | EINVAL),
        BPF_STMT(BPF_RET | BPF_K, SECCOMP_RET_ALLOW),
    };
    struct sock_fprog filter = {sizeof rules / sizeof *rules, rules};
    if (is_seat_run() && (prctl(PR_SET_NO_NEW_PRIVS, 1, 0, 0, 0) || prctl(PR_SET_SECCOMP, SECCOMP_MODE_FILTER, &filter))) {
        abort();
    }
}
