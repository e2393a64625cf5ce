/* Preloaded into a process by disks.py.
 *
 * FAULTS_SYNC_FILE names a file with a number, which is read once: the process stops itself before its sync of that number.
 * With -1 all syncs are skipped.
 */
#define _GNU_SOURCE
#include <dlfcn.h>
#include <signal.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>

static long stops_at;
static atomic_long syncs;

__attribute__((constructor)) static void read_number(void) {
    FILE *file = fopen(getenv("FAULTS_SYNC_FILE"), "re");
    if (file) {
        if (fscanf(file, "%ld", &stops_at) != 1) stops_at = 0;
        fclose(file);
    }
}

static int counted(const char *name, int fd) {
    if (stops_at < 0) return 0;
    if (++syncs == stops_at) raise(SIGSTOP);
    return ((int (*)(int))dlsym(RTLD_NEXT, name))(fd);
}

int fsync(int fd) { return counted("fsync", fd); }

int fdatasync(int fd) { return counted("fdatasync", fd); }
