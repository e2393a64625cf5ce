/* Preloaded into a node by faults.py.
 *
 * FAULTS_SYNC_FILE names a file with the milliseconds that each sync takes; it is read again while a sync waits.
 * FAULTS_SOURCE is the loopback address that the node connects from, by which the proxy knows it.
 */
#define _GNU_SOURCE
#include <arpa/inet.h>
#include <dlfcn.h>
#include <stdio.h>
#include <stdlib.h>
#include <time.h>
#include <unistd.h>

static long now_ms(void) {
    struct timespec now;
    clock_gettime(CLOCK_MONOTONIC, &now);
    return now.tv_sec * 1000 + now.tv_nsec / 1000000;
}

static long sync_ms(void) {
    long ms = 0;
    FILE *file = fopen(getenv("FAULTS_SYNC_FILE"), "re");
    if (file) {
        if (fscanf(file, "%ld", &ms) != 1) ms = 0;
        fclose(file);
    }
    return ms;
}

static int slowly(const char *name, int fd) {
    for (long begun = now_ms(), left; (left = begun + sync_ms() - now_ms()) > 0;) usleep(1000 * (left < 50 ? left : 50));
    return ((int (*)(int))dlsym(RTLD_NEXT, name))(fd);
}

int fsync(int fd) { return slowly("fsync", fd); }

int fdatasync(int fd) { return slowly("fdatasync", fd); }

int connect(int fd, const struct sockaddr *to, socklen_t length) {
    struct sockaddr_in from = {.sin_family = AF_INET, .sin_addr.s_addr = inet_addr(getenv("FAULTS_SOURCE"))};
    if (to->sa_family == AF_INET && bind(fd, (struct sockaddr *)&from, sizeof from) != 0) return -1;
    return ((int (*)(int, const struct sockaddr *, socklen_t))dlsym(RTLD_NEXT, "connect"))(fd, to, length);
}
