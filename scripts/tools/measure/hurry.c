/* Preloaded into a node by released/prelude.py. For the thread that flushes, a second passes each time it reads the clock.
 * So any build flushes some hundred times a second, and writes about as many checkpoints per flush as in real time.
 */
#define _GNU_SOURCE
#include <string.h>
#include <sys/prctl.h>
#include <sys/syscall.h>
#include <time.h>
#include <unistd.h>

static __thread time_t ahead;

int clock_gettime(clockid_t clock, struct timespec *now) {
    static __thread int calls, hurries;
    /* A thread gets its name just after it has started. */
    if (calls < 100) {
        char name[16] = "";
        calls++;
        prctl(PR_GET_NAME, name);
        hurries = strcmp(name, "write-behind") == 0;
    }
    int result = syscall(SYS_clock_gettime, clock, now);
    if (hurries && clock == CLOCK_MONOTONIC) {
        usleep(300);
        now->tv_sec += ++ahead;
    }
    return result;
}
